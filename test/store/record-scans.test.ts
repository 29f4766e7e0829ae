/**
 * Goal: a scan of records gives the same rows, whether it follows one memtable's list, reads tables
 * that do not overlap as one level, or merges its sources.
 * Method: seeded puts and deletes, compared with a Map at the newest state and at a snapshot.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { Metastore, type RecordReadOptions } from '../../src/index.ts'
import { Random } from '../support/random.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const TP = { topicId: '11111111-1111-4111-8111-111111111111', partition: 0 }
const KEYS = 90

test('scans agree with a model in one memtable, in disjoint tables, and in both', async t => {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  const options = { objectStore: 'memory:record-scans', shards: 1, durability: 'os' } as const
  await using store = await Metastore.open({ dataDir, ...options })
  const records = store.records('test')
  const random = new Random(17)
  const model = new Map<number, number>()

  const write = async (from: number, count: number): Promise<void> => {
    const writes = Array.from({ length: 60 }, (_, value) => {
      const key = from + random.below(count)
      const isDelete = random.below(4) === 0
      if (isDelete) model.delete(key)
      else model.set(key, value)
      const bytes = Uint8Array.of(key)
      return isDelete ? records.delete(TP, bytes) : records.put(TP, bytes, Uint8Array.of(value))
    })
    await Promise.all(writes)
  }
  const check = async (rows: Map<number, number>, o?: RecordReadOptions): Promise<void> => {
    for (let i = 0; i < 60; i++) {
      const [low, high] = [random.below(KEYS), random.below(KEYS)].sort((a, b) => a - b)
      const [skipsLow, skipsHigh, reverse] = [0, 1, 2].map(() => random.below(2) === 1)
      const limit = 1 + random.below(40)
      const range = {
        [skipsLow ? 'gt' : 'gte']: Uint8Array.of(low),
        [skipsHigh ? 'lt' : 'lte']: Uint8Array.of(high),
      }
      const found: number[][] = []
      for await (const { key, value } of records.scan(TP, { ...range, limit, reverse }, o)) {
        found.push([key[0], value[0]])
      }
      const expected = [...rows]
        .filter(([key]) => key >= low + Number(skipsLow) && key <= high - Number(skipsHigh))
        .sort(([a], [b]) => (reverse ? b - a : a - b))
      assert.deepEqual(found, expected.slice(0, limit))
    }
  }

  await write(30, 30)
  using snapshot = records.snapshot(TP)
  const atSnapshot = new Map(model)
  const steps = [
    ...[() => write(30, 30), () => store.flush()],
    ...[() => write(0, 30), () => store.flush()],
    ...[() => write(60, 30), () => store.flush()],
    ...[() => write(0, KEYS), () => store.flush()],
  ]
  for (const step of steps) {
    await step()
    await check(model)
    await check(atSnapshot, { snapshot })
  }
})
