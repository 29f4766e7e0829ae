/**
 * Goal: every way to look up an offset gives the same extent, wherever its row is, and a lookup
 * only waits for writes that could change its answer.
 * Method: a log whose extents are in tables of several levels and in memtables, some of them
 * replaced or removed; and lookups right after a write.
 * @slow
 */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import {
  type ExtentLocation,
  Metastore,
  type MetastoreError,
  type MetastoreOptions,
} from '../../src/index.ts'
import { eagerLoaders } from '../support/eager-loaders.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const TOPIC = '11111111-1111-4111-8111-111111111111'
const EXTENT_OFFSETS = 10

async function open(
  t: { after: (end: () => Promise<void>) => void },
  options: Partial<MetastoreOptions> = {},
): Promise<Metastore> {
  const directory = await temporaryDirectory()
  const store = await Metastore.open({
    ...{ dataDir: join(directory, 'data'), objectStore: `memory:${randomUUID()}`, shards: 1 },
    ...{ tailIntervalMs: null, garbageIntervalMs: null, ...options },
  })
  t.after(async () => {
    await store.close()
    await rm(directory, { recursive: true })
  })
  return store
}

/** Appends an extent of ten offsets to each partition, in one object. */
async function append(store: Metastore, partitions: number[], baseOffset: number): Promise<void> {
  const of = (partition: number) => ({ topicId: TOPIC, partition })
  const [objectId] = await store.preregisterObjects(of(partitions[0]), 1)
  const extents = partitions.map((partition, i) => ({
    ...{ topicPartition: of(partition), baseOffset, lastOffset: baseOffset + EXTENT_OFFSETS - 1 },
    ...{ maxTimestamp: baseOffset, position: i * 100, sizeBytes: 100 },
  }))
  const terms = [{ term: 1, startOffset: baseOffset }]
  await store.addObjects({
    objects: [
      { objectId, footerPosition: 9000 + baseOffset, sizeBytes: 9100 + baseOffset, extents },
    ],
    terms: partitions.map(partition => ({ topicPartition: of(partition), terms })),
  })
}

test('lookups agree in memtables and tables, also where extents were replaced or removed', async t => {
  const store = await open(t)
  const partitions = [0, 1, 2]
  for (let i = 0; i < 60; i++) {
    await append(store, partitions, i * EXTENT_OFFSETS)
    if (i % 15 === 14) await store.flush()
    if (i === 44) await store.compact()
  }
  // Partition 1: offsets 100 to 299 become one extent. Partition 2 loses its first 250 offsets.
  const tp = { topicId: TOPIC, partition: 1 }
  const [objectId] = await store.preregisterObjects(tp, 1)
  const replacement = {
    ...{ topicPartition: tp, baseOffset: 100, lastOffset: 299, maxTimestamp: 290 },
    ...{ position: 0, sizeBytes: 2000 },
  }
  await store.replaceObjects({
    objects: [{ objectId, footerPosition: 5, sizeBytes: 6, extents: [replacement] }],
    expectedEpochs: [{ topicPartition: tp, epoch: 0 }],
  })
  await store.setStartOffset({ topicId: TOPIC, partition: 2 }, 250)
  for (const partition of partitions) {
    const topicPartition = { topicId: TOPIC, partition }
    const { extents } = await store.listExtents(topicPartition, { includeObject: true })
    const handle = store.partition(TOPIC, partition)
    const offsets = Array.from({ length: 600 }, (_, offset) => offset)
    const together = await store.findByOffsets(offsets.map(offset => ({ topicPartition, offset })))
    for (const offset of offsets) {
      const holding = extents.find(({ lastOffset }) => lastOffset >= offset)
      const found = await store.findByOffset(topicPartition, offset)
      assert.equal(found.baseOffset, holding?.baseOffset)
      assert.equal(found.objectId, holding?.objectId)
      assert.deepEqual(
        { footerPosition: found.footerPosition, sizeBytes: found.objectSizeBytes },
        holding?.object,
      )
      assert.deepEqual(handle.findByOffsetSync(offset), found)
      assert.deepEqual(await handle.findByOffset(offset), found)
      assert.deepEqual(together[offset] as ExtentLocation, found)
    }
    assert.throws(() => handle.findByOffsetSync(600), { code: 'OUT_OF_RANGE' })
    await assert.rejects(handle.findByOffset(600), { code: 'OUT_OF_RANGE' })
  }
  const unknown = store.partition(TOPIC, 9)
  assert.throws(() => unknown.findByOffsetSync(0), { code: 'MISSING_PARTITION' })
  assert.equal(unknown.shard, 0)
})

test('a lookup does not wait for an append, and sees a removal that was called before it', async t => {
  const store = await open(t)
  const tp = { topicId: TOPIC, partition: 0 }
  for (let i = 0; i < 5; i++) await append(store, [0], i * EXTENT_OFFSETS)
  const done: string[] = []
  const appended = append(store, [0], 5 * EXTENT_OFFSETS).then(() => done.push('append'))
  const found = store.findByOffset(tp, 7).then(() => done.push('lookup'))
  await Promise.all([appended, found])
  assert.deepEqual(done, ['lookup', 'append'])
  const removed = store.setStartOffset(tp, 30)
  assert.equal((await store.findByOffset(tp, 7)).baseOffset, 30)
  await removed
})

test('a lookup after a flush and a removal waits for no write', async t => {
  const store = await open(t)
  const tp = { topicId: TOPIC, partition: 0 }
  for (let i = 0; i < 5; i++) await append(store, [0], i * EXTENT_OFFSETS)
  await store.flush()
  await store.setStartOffset(tp, 20)
  const done: string[] = []
  const appended = append(store, [0], 5 * EXTENT_OFFSETS).then(() => done.push('append'))
  const removed = store.setStartOffset(tp, 30).then(() => done.push('removal'))
  const found = store.findByOffset(tp, 37).then(({ baseOffset }) => {
    assert.equal(baseOffset, 30)
    done.push('lookup')
  })
  await Promise.all([appended, removed, found])
  assert.equal(done[0], 'lookup')
})

test('a lookup of a block in a local file waits for no write', async t => {
  using _ = eagerLoaders()
  const store = await open(t, { blockCacheBytesMax: 0 })
  const tp = { topicId: TOPIC, partition: 0 }
  for (let i = 0; i < 5; i++) await append(store, [0], i * EXTENT_OFFSETS)
  await store.flush()
  // Starts the loader's thread.
  await store.findByOffset(tp, 7)
  const appends = 2000
  const objectIds = await store.preregisterObjects(tp, appends)
  let acknowledged = 0
  const appended = objectIds.map(async (objectId, i) => {
    const topicPartition = { topicId: TOPIC, partition: i + 1 }
    const extent = { topicPartition, baseOffset: 0, lastOffset: 9, maxTimestamp: 1, position: 0 }
    await store.addObjects({
      objects: [
        { objectId, footerPosition: 1, sizeBytes: 2, extents: [{ ...extent, sizeBytes: 1 }] },
      ],
      terms: [{ topicPartition, terms: [{ term: 1, startOffset: 0 }] }],
    })
    acknowledged++
  })
  // The worker would answer it behind the appends.
  assert.equal((await store.findByOffset(tp, 37)).baseOffset, 30)
  assert.ok(acknowledged < appends)
  await Promise.all(appended)
})

test('a lookup of what an append under way brings waits for it', async t => {
  const store = await open(t)
  const tp = { topicId: TOPIC, partition: 0 }
  await append(store, [0], 0)
  const [objectId] = await store.preregisterObjects(tp, 1)
  const extent = {
    ...{ topicPartition: tp, baseOffset: 10, lastOffset: 19, maxTimestamp: 1 },
    ...{ position: 0, sizeBytes: 1 },
  }
  const appended = store.addObjects({
    objects: [{ objectId, footerPosition: 1, sizeBytes: 2, extents: [extent] }],
    terms: [{ topicPartition: tp, terms: [{ term: 1, startOffset: 10 }] }],
  })
  assert.equal((await store.findByOffset(tp, 12)).baseOffset, 10)
  await appended
  const past = await store.findByOffset(tp, 20).catch((error: MetastoreError) => error.code)
  assert.equal(past, 'OUT_OF_RANGE')
})

test('a lookup in a local file sees what was written before it, answered or not', async t => {
  const store = await open(t, { blockCacheBytesMax: 0, workers: 1 })
  const tp = { topicId: TOPIC, partition: 0 }
  const records = store.records('test')
  for (let i = 0; i < 5; i++) await append(store, [0], i * EXTENT_OFFSETS)
  await records.put(tp, 'key', Uint8Array.of(1))
  await store.flush()
  for (let i = 5; i < 50; i++) {
    const [objectId] = await store.preregisterObjects(tp, 1)
    const extent = {
      ...{ topicPartition: tp, baseOffset: i * EXTENT_OFFSETS, maxTimestamp: 1 },
      ...{ lastOffset: (i + 1) * EXTENT_OFFSETS - 1, position: 0, sizeBytes: 1 },
    }
    await store.findByOffsets([{ topicPartition: tp, offset: 7 }])
    const writes = [
      records.put(tp, 'key', Uint8Array.of(i)),
      store.addObjects({
        objects: [{ objectId, footerPosition: 1, sizeBytes: 2, extents: [extent] }],
        terms: [{ topicPartition: tp, terms: [{ term: 1, startOffset: extent.baseOffset }] }],
      }),
    ]
    const value = records.get(tp, 'key')
    const found = store.findByOffset(tp, extent.baseOffset)
    assert.deepEqual(await value, Uint8Array.of(i))
    assert.equal((await found).baseOffset, extent.baseOffset)
    await Promise.all(writes)
    if (i % 5 === 0) await store.flush()
  }
})
