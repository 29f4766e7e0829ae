/**
 * Goal: writes that are called in one turn share an entry of the log. None is lost or applied twice
 * when memtables fill up between them.
 * Method: many puts at once into small memtables. Counts the entries of the log, and reads
 * everything again after a restart.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { RowBatchReader } from '../../src/codec/row-batch.ts'
import { Metastore } from '../../src/index.ts'
import { DiskLog } from '../../src/main/log/disk-log.ts'
import { ENTRY_KIND } from '../../src/main/log/replicated-log.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const TP = { topicId: '33333333-3333-4333-8333-333333333333', partition: 0 }

/** The first and last sequence of each batch in the log. */
async function batchesIn(directory: string): Promise<[number, number][]> {
  const log = await DiskLog.open({ directory, durability: 'os', onFatal: assert.ifError })
  const batches: [number, number][] = []
  await log.replay(({ kind, payload }) => {
    if (kind !== ENTRY_KIND.rows) return
    const { first, last } = new RowBatchReader().reset(payload).header
    batches.push([first, last])
  })
  await log.close()
  return batches
}

test('writes of one turn share entries, and memtables that end between them lose none', {
  timeout: 120_000,
}, async () => {
  const directory = await temporaryDirectory()
  const options = {
    ...{ dataDir: join(directory, 'data'), objectStore: `file:${join(directory, 'bucket')}` },
    ...{ shards: 1, workers: 1, durability: 'os' as const },
  }
  const value = (i: number): Uint8Array => new Uint8Array(1 + ((i * 37) % 900)).fill(i)
  const puts = 2000
  try {
    const store = await Metastore.open({ ...options, memtableBytesMax: 256 * 1024 })
    const records = store.records('k')
    await Promise.all(Array.from({ length: puts }, (_, i) => records.put(TP, `${i}`, value(i))))
    // Only the log has the rows of the last memtables.
    while ((await store.status()).shards[0].flushedSequence === 0) await sleep(10)
    await store.close()
    const batches = await batchesIn(join(options.dataDir, 'log'))
    for (const [i, [first]] of batches.entries())
      if (i > 0) assert.equal(first, batches[i - 1][1] + 1)
    assert.equal(batches.at(-1)?.[1], puts)
    assert.ok(batches.some(([first, last]) => last - first >= 10))

    const again = await Metastore.open({ ...options, memtableBytesMax: 256 * 1024 })
    for (let i = 0; i < puts; i++) {
      const found = await again.records('k').get(TP, `${i}`)
      assert.ok(found !== undefined && Buffer.compare(found, value(i)) === 0, `record ${i}`)
    }
    await again.close()
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
})
