/** Goal: a thread's large tables share one memory. Method: tables, built there and apart. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TableOutput } from '../../../src/shared/tables/table-output.ts'

const NAMING = {
  shard: '00000000-0000-4000-8000-000000000001',
  epoch: 1,
  firstTableId: 1,
  lastTableId: 2,
  compression: 'lz4',
} as const

async function tableOf(output: TableOutput, rows: number) {
  const [key, value] = [new DataView(new ArrayBuffer(4)), new DataView(new ArrayBuffer(8))]
  for (let row = 0; row < rows; row++) {
    key.setUint32(0, row)
    value.setUint32(0, row * rows)
    output.add(key, 4, 1, false, value, 0, 8)
  }
  const found: { memory: ArrayBufferLike; checksum: string }[] = []
  await output.finish(async ({ bytes, description }) => {
    found.push({ memory: bytes.buffer, checksum: description.checksum })
  })
  return found[0]
}

test('a large job builds its next table in the memory of the last one', async () => {
  const output = new TableOutput(NAMING, 1, 2 ** 30)
  const [first, second] = [await tableOf(output, 5000), await tableOf(output, 3000)]
  assert.ok(first.memory === second.memory)
  assert.equal(second.checksum, (await tableOf(new TableOutput(NAMING, 1, 4096), 3000)).checksum)
})

test('the next job has that memory too, but never while a table in it is stored', async () => {
  const large = () => new TableOutput(NAMING, 0, 5_000_000)
  const first = await tableOf(large(), 100)
  const storing = large()
  storing.add(new DataView(new ArrayBuffer(4)), 4, 1, true, new DataView(new ArrayBuffer(0)), 0, 0)
  await storing.finish(async ({ bytes }) => {
    assert.ok(bytes.buffer === first.memory)
    assert.ok((await tableOf(large(), 100)).memory !== first.memory)
  })
})
