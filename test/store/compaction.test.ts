/**
 * Goal: compactions keep level 0 small and never change an answer, by themselves and on request. A
 * failed compaction makes no edit, and its uploads are collected. While compactions cannot go on,
 * writes slow down, then are refused, and go on afterwards.
 * Method: stores with small memtables over a bucket that refuses the puts that the test names.
 * @slow
 */
import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { decodeManifest } from '../../src/codec/bucket/manifest.ts'
import {
  Metastore,
  MetastoreError,
  type MetastoreOptions,
  type TopicPartition,
} from '../../src/index.ts'
import { watchFailedTasks } from '../support/failed-tasks.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { type BucketRule, TABLE_PUTS, TestBucket } from '../support/test-bucket.ts'
import { until } from '../support/until.ts'

const TP: TopicPartition = { topicId: '22222222-2222-4222-8222-222222222222', partition: 0 }

/** Refuses manifests with levels below 0: those of compactions. */
function refuseCompactions(bucket: TestBucket): BucketRule {
  // A refusal: withRetry() does not repeat it.
  const refusal = new MetastoreError('CONFLICT', 'refused by the test')
  const body = (bytes: Uint8Array): boolean =>
    decodeManifest(bytes, 'manifest').tables.some(({ level }) => level > 0)
  return bucket.fail({ method: 'put', key: /\/manifest\//, body }, refusal)
}

async function withStore(
  bucket: TestBucket,
  options: Partial<MetastoreOptions>,
  run: (store: Metastore, reopen: () => Promise<Metastore>) => Promise<void>,
): Promise<void> {
  const dataDir = await temporaryDirectory()
  const all = { dataDir, objectStore: bucket, shards: 1, durability: 'os' as const, ...options }
  let store = await Metastore.open(all)
  try {
    await run(store, async () => {
      await store.close()
      store = await Metastore.open(all)
      return store
    })
  } finally {
    await store.close()
    await rm(dataDir, { recursive: true })
  }
}

async function levelsOf(store: Metastore): Promise<number[]> {
  const [{ levels }] = (await store.status()).shards
  return levels.flatMap(({ level, tables }) => new Array<number>(tables).fill(level))
}

/** The same 50 keys in every round, one in ten deleted. */
async function round(store: Metastore, number: number): Promise<void> {
  const operations = Array.from({ length: 50 }, (_, i) => {
    const key = `k${i}`
    const isDelete = (i + number) % 10 === 0
    return isDelete
      ? { type: 'delete' as const, key }
      : { type: 'put' as const, key, value: Buffer.from(`${number}-${i}`) }
  })
  await store.records('r').batch(TP, operations)
}

async function check(store: Metastore, last: number): Promise<void> {
  for (let i = 0; i < 50; i++) {
    const value = await store.records('r').get(TP, `k${i}`)
    const expected = (i + last) % 10 === 0 ? undefined : `${last}-${i}`
    assert.equal(value && Buffer.from(value).toString(), expected)
  }
}

test('level 0 is compacted by itself, and everything into one level on request', async () => {
  await withStore(new TestBucket(), {}, async (store, reopen) => {
    for (let number = 0; number < 13; number++) {
      await round(store, number)
      await store.flush()
    }
    await until(async () => (await levelsOf(store)).filter(level => level === 0).length < 4)
    assert.ok((await levelsOf(store)).includes(1))
    await check(store, 12)
    await store.compact()
    assert.deepEqual(await levelsOf(store), [1])
    await check(store, 12)
    const { storage } = await store.status()
    assert.ok(storage.compactedBytes > 0 && storage.flushedBytes > 0 && storage.rowBytes > 0)
    const again = await reopen()
    assert.deepEqual(await levelsOf(again), [1])
    await check(again, 12)
    // No deletes are left, so another compaction would free nothing.
    const before = (await again.status()).storage.compactedBytes
    await again.compact({ shard: 0 })
    assert.equal((await again.status()).storage.compactedBytes, before)
  })
})

test('a compaction that fails makes no edit, is tried again, and its tables are collected', async () => {
  const bucket = new TestBucket()
  await withStore(bucket, { garbageDelayMs: 0 }, async (store, reopen) => {
    const refusing = refuseCompactions(bucket)
    for (let number = 0; number < 5; number++) {
      await round(store, number)
      await store.flush()
    }
    // The compaction under way may not have the fifth table; the next one has all five.
    await refusing.reached(refusing.count + 2)
    assert.deepEqual(await levelsOf(store), [0, 0, 0, 0, 0])
    await check(store, 4)
    bucket.heal()
    await until(async () => !(await levelsOf(store)).includes(0))
    await check(store, 4)
    const { objects } = await bucket.list('shard/')
    const tables = objects.filter(({ key }) => key.endsWith('.sst')).length
    const counted = await store.collectGarbage({ dryRun: true })
    assert.equal((await bucket.list('shard/')).objects.length, objects.length)
    // The inputs of the successful compaction, and the outputs of the failed ones.
    assert.equal(counted.tables, tables - (await levelsOf(store)).length)
    assert.ok(counted.tables >= 5 + 2 && counted.manifests >= 5 && counted.bytes > 0)
    assert.deepEqual(await store.collectGarbage(), counted)
    const none = await store.collectGarbage()
    assert.deepEqual([none.tables, none.manifests], [0, 0])
    await check(await reopen(), 4)
  })
})

test('close() during a flush or compaction leaves no edit and loses nothing', async t => {
  const failedTasks = watchFailedTasks(t)
  const bucket = new TestBucket()
  await withStore(bucket, {}, async (opened, reopen) => {
    let store = opened
    const breakOff = async (begin: () => Promise<void>, levels: number[]): Promise<void> => {
      const stuck = bucket.intercept(TABLE_PUTS, () => new Promise(() => {}))
      const ended = assert.rejects(begin(), { code: 'CLOSED' })
      await stuck.reached()
      const reopened = reopen()
      await ended
      stuck.end()
      store = await reopened
      assert.deepEqual(await failedTasks(), new Set(['CLOSED']))
      assert.deepEqual(await levelsOf(store), levels)
      await check(store, 2)
    }
    for (let number = 0; number < 2; number++) {
      await round(store, number)
      await store.flush()
    }
    await round(store, 2)
    await breakOff(() => store.flush(), [0, 0])
    await store.flush()
    // Everything is flushed: now only the compaction waits for the bucket.
    await breakOff(() => store.compact(), [0, 0, 0])
    await store.compact()
    assert.deepEqual(await levelsOf(store), [1])
    await check(store, 2)
  })
})

test('nothing younger than the delay is collected', async () => {
  await withStore(new TestBucket(), {}, async store => {
    for (let number = 0; number < 5; number++) {
      await round(store, number)
      await store.flush()
    }
    await store.compact()
    const { tables, manifests, bytes } = await store.collectGarbage()
    assert.deepEqual({ tables, manifests, bytes }, { tables: 0, manifests: 0, bytes: 0 })
  })
})

test('a restored cluster keeps the tables of its ancestor from collection', async () => {
  const bucket = new TestBucket()
  await withStore(bucket, { garbageDelayMs: 0 }, async store => {
    await round(store, 0)
    await store.flush()
    const dataDir = await temporaryDirectory()
    const from = { clusterId: store.clusterId }
    const restored = await Metastore.restore({ dataDir, objectStore: bucket, from })
    try {
      // The source has new tables now, and would delete the old one.
      await round(store, 1)
      await store.compact()
      assert.equal((await store.collectGarbage()).tables, 1, 'the flushed one, merged since')
      await check(restored, 0)
      await check(store, 1)
      await restored.compact()
      assert.equal((await store.collectGarbage()).tables, 0)
    } finally {
      await restored.close()
      await rm(dataDir, { recursive: true })
    }
  })
})

test('with compactions stuck, writes slow, then are refused, and go on when they can', async () => {
  const bucket = new TestBucket()
  await withStore(bucket, {}, async store => {
    refuseCompactions(bucket)
    let number = 0
    for (; number < 16; number++) {
      await round(store, number)
      await store.flush()
    }
    await assert.rejects(round(store, number), (error: unknown) => {
      assert.ok(error instanceof MetastoreError && error.code === 'OVERLOADED')
      assert.ok((error.details as { retryAfterMs: number }).retryAfterMs > 0)
      return true
    })
    await check(store, 15)
    bucket.heal()
    await until(async () => (await levelsOf(store)).filter(level => level === 0).length < 4)
    await round(store, 16)
    await check(store, 16)
  })
})

test('a log past its bytes is cut by flushing the partition that holds it', async () => {
  const logBytesMax = 8 * 1024 * 1024
  const options = { shards: 2, logBytesMax, flushIntervalMs: 2 ** 30 }
  await withStore(new TestBucket(), options, async store => {
    const records = store.records('big')
    const places = Array.from({ length: 16 }, (_, partition) => ({ ...TP, partition }))
    const value = new Uint8Array(512 * 1024).fill(7)
    // The log begins with rows of one partition; all others are of the other partition.
    for (const key of ['a', 'b', 'c']) await records.put(places[0], key, value)
    for (let i = 0; i < 200; i++) await records.put(places[1 + (i % 15)], `k${i % 20}`, value)
    await until(async () => {
      const { shards } = await store.status()
      return shards.every(({ flushedSequence }) => flushedSequence > 0)
    })
  })
})

test('the tables of a job under way take no more than half of the local cache', async () => {
  const bucket = new TestBucket()
  const dataDir = await temporaryDirectory()
  const options = { cacheBytesMax: 500_000, compression: 'none', dataDir } as const
  await withStore(bucket, options, async store => {
    for (let part = 0; part < 3; part++) {
      const value = Buffer.alloc(200_000)
      await store.records('r').put(TP, `key ${part}`, value)
      await store.flush()
    }
    refuseCompactions(bucket)
    await assert.rejects(store.compact(), { code: 'CONFLICT' })
    const names = await readdir(join(dataDir, 'cache'), { recursive: true })
    const files = names.filter(name => name.endsWith('.sst'))
    const sizes = files.map(name => statSync(join(dataDir, 'cache', name)).blocks * 512)
    assert.ok(sizes.reduce((sum, size) => sum + size, 0) <= 750_000, String(sizes))
    assert.ok((await store.status()).storage.cacheBytes <= 500_000)
  })
  await rm(dataDir, { recursive: true })
})
