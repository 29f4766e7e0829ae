/**
 * Goal: memtables of shards with equal load fill up at different times, and their memory is cleared
 * and used again. Method: a metastore over a bucket in memory; an I/O pool of the test's own.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import test from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore, type TopicPartition } from '../../../src/index.ts'
import { Router } from '../../../src/main/api/router.ts'
import { MemtableMemory } from '../../../src/main/shard/memtable-memory.ts'
import type { IoRunner } from '../../../src/main/threads/io-pool.ts'
import type { IoTask } from '../../../src/shared/bucket/io-tasks.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const SHARDS = 4
const MEMTABLE_BYTES = 256 * 1024
const VALUE = new Uint8Array(1000)

/** A topic partition in each shard. */
function oneOfEach(): TopicPartition[] {
  const router = new Router(SHARDS)
  const found: TopicPartition[] = []
  for (let partition = 0; found.filter(Boolean).length < SHARDS; partition++) {
    const tp = { topicId: '00000000-0000-4000-8000-000000000001', partition }
    found[router.route(tp, 'topicPartition').shard] ??= tp
  }
  return found
}

test('shards with equal load flush their memtables one after the other', async () => {
  const dataDir = await temporaryDirectory()
  const store = await Metastore.open({
    ...{ dataDir, objectStore: 'memory:one-after-the-other', durability: 'os' },
    ...{ shards: SHARDS, workers: 1, memtableBytesMax: MEMTABLE_BYTES },
  })
  const records = store.records('test')
  for (let i = 0; i < 1000; i++) {
    await Promise.all(oneOfEach().map(tp => records.put(tp, `key ${i}`, VALUE)))
  }
  const status = async (): Promise<number[]> => {
    const { shards } = await store.status()
    if (shards.every(({ frozenMemtables }) => frozenMemtables === 0)) {
      return shards.map(({ memtableBytes }) => memtableBytes)
    }
    await sleep(5)
    return await status()
  }
  const sizes = (await status()).sort((a, b) => a - b)
  // Filled alike they would differ by a row or two.
  for (let i = 1; i < SHARDS; i++) assert.ok(sizes[i] - sizes[i - 1] > MEMTABLE_BYTES / 10)
  // Whatever memory they had before.
  for (const tp of oneOfEach()) {
    let count = 0
    for await (const _ of records.scan(tp)) count++
    assert.equal(count, 1000)
  }
  await store.close()
  await rm(dataDir, { recursive: true })
})

test('the size of a memtable may be any number of bytes', async () => {
  const dataDir = await temporaryDirectory()
  const options = { dataDir, objectStore: 'memory:odd-memtables', durability: 'os' } as const
  const store = await Metastore.open({ ...options, memtableBytesMax: MEMTABLE_BYTES + 1 })
  const [tp] = oneOfEach()
  for (let i = 0; i < 300; i++) await store.records('test').put(tp, `key ${i}`, VALUE)
  await store.flush()
  assert.equal((await store.records('test').get(tp, 'key 0'))?.length, VALUE.length)
  await store.close()
  await rm(dataDir, { recursive: true })
})

test('returned memory is used again when it was cleared', async () => {
  const cleared: IoTask[] = []
  const run = async (task: IoTask): Promise<null> => {
    cleared.push(task)
    return null
  }
  const memory = new MemtableMemory({ run } as unknown as IoRunner, MEMTABLE_BYTES)
  const used = memory.take()
  await memory.giveBack(used, 77)
  assert.deepEqual(cleared, [{ type: 'clearMemory', memory: used, usedBytes: 77 }])
  assert.equal(memory.take(), used)
  assert.notEqual(memory.take(), used)
})

test('memory that could not be cleared is not used again', async () => {
  const run = (): Promise<never> => Promise.reject(new Error('closed'))
  const memory = new MemtableMemory({ run }, MEMTABLE_BYTES)
  const used = memory.take()
  await memory.giveBack(used, 77)
  assert.notEqual(memory.take(), used)
})
