/**
 * Goal: large writes of records arrive whole, although their memory is used again and the worker
 * sends no rows back; and the log is not read for them.
 * Method: many at once, of sizes around the limits, beside a watch; then a restart from the log.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { Metastore, type RecordWriteOptions } from '../../src/index.ts'
import { DiskLog } from '../../src/main/log/disk-log.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { PLACES } from './cluster/calls.ts'

const [TP] = PLACES
const SIZES = [4000, 4096, 70_000, 131_072, 1_048_576, 1_000_000, 1_000_000]
const OPTIONS: (() => RecordWriteOptions)[] = [
  () => ({}),
  // Too short for a batch's head before the rows.
  () => ({ expect: [] }),
  () => ({ expect: [{ key: 'none', value: null }] }),
  () => ({ requestId: randomUUID() }),
]

test('large writes are whole for reads, watches and recovery', async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const options = {
    ...{ dataDir: join(directory, 'data'), objectStore: `file:${directory}/bucket`, shards: 1 },
    ...{ workers: 1, durability: 'os' as const, tailIntervalMs: null, memtableBytesMax: 2 ** 26 },
  } as const
  const written = new Map<string, Buffer>()
  const expectAll = async (store: Metastore): Promise<void> => {
    for (const [key, value] of written) {
      assert.ok(value.equals((await store.records('k').get(TP, key)) as Uint8Array), key)
    }
  }
  await using store = await Metastore.open(options)
  const records = store.records('k')
  const watch = records.watch(TP)
  const reads = t.mock.method(DiskLog.prototype, 'entries')
  for (const round of [1, 2]) {
    const writes = SIZES.flatMap((size, i) =>
      OPTIONS.map((more, j) => {
        const [key, value] = [`${round}/${i}/${j}`, randomBytes(size)]
        written.set(key, value)
        // The second round names each key twice.
        const deletes = round === 2 ? [{ type: 'delete', key } as const] : []
        const operations = [...deletes, { type: 'put', key, value } as const]
        return records.batch(TP, operations, { ...more(), overload: 'wait' })
      }),
    )
    const seen = (async () => {
      for (const _ of writes) {
        const { key, value } = (await watch.next()).value as { key: Uint8Array; value: Uint8Array }
        assert.ok(written.get(Buffer.from(key).toString())?.equals(value))
      }
    })()
    await Promise.all([...writes, seen])
  }
  assert.equal(reads.mock.callCount(), 0)
  await expectAll(store)
  await store.close({ abrupt: true })
  await using again = await Metastore.open(options)
  await expectAll(again)
})
