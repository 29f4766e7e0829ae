/**
 * Goal: garbage that cannot be deleted stops no other, in any shard, and exactly its rows stay.
 * Method: a bucket refuses every delete that has one of some keys.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { objectKey } from '../../src/codec/bucket/bucket-layout.ts'
import { Metastore, type TopicPartition } from '../../src/index.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TestBucket } from '../support/test-bucket.ts'

/** @returns the ids of five objects that are garbage, ascending */
async function dropped(store: Metastore, bucket: TestBucket, tp: TopicPartition) {
  const ids = await store.preregisterObjects(tp, 5)
  for (const [at, objectId] of ids.entries()) {
    await bucket.inner.put(objectKey(objectId), new Uint8Array(9))
    const range = { baseOffset: at, lastOffset: at, maxTimestamp: 1, position: 0, sizeBytes: 9 }
    const extents = [{ topicPartition: tp, ...range }]
    await store.addObjects({
      objects: [{ objectId, footerPosition: 9, sizeBytes: 9, extents }],
      terms: [{ topicPartition: tp, terms: [{ term: 1, startOffset: at }] }],
    })
    if (at === 0) await store.flush()
  }
  await store.setStartOffset(tp, ids.length)
  return ids.toSorted()
}

test('an object and a table of each shard stay, with their rows, and go when they can', async t => {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  const bucket = new TestBucket()
  await using store = await Metastore.open({
    ...{ dataDir, objectStore: bucket, shards: 2, workers: 1, durability: 'os' },
    ...{ garbageDelayMs: 0, garbageIntervalMs: null },
  })
  const keysOf = async (pattern: RegExp): Promise<string[]> =>
    (await bucket.inner.list('')).objects.map(({ key }) => key).filter(key => pattern.test(key))
  const topicId = randomUUID()
  const partitions = Array.from({ length: 64 }, (_, partition) => ({ topicId, partition }))
  const ids: string[][] = []
  for (const shard of [0, 1]) {
    const tp = partitions.find(one => store.shardOf(one) === shard) ?? assert.fail('no partition')
    ids.push(await dropped(store, bucket, tp))
  }
  const [oldTable] = await keysOf(/\/table\//)
  await store.compact()
  const objects = ids.map(([first]) => objectKey(first)).sort()
  const held = bucket.fail({ method: 'delete', key: new RegExp([oldTable, ...objects].join('|')) })

  for (let round = 0; round < 2; round++) {
    await assert.rejects(store.collectGarbage(), /garbage stays in the bucket/)
    assert.deepEqual(await keysOf(/^object\//), objects)
    for (const [shard, ofShard] of ids.entries()) {
      const states = await store.getObjectStates(shard, ofShard)
      assert.deepEqual(states, ['garbage', 'unknown', 'unknown', 'unknown', 'unknown'])
    }
  }
  held.end()
  const report = await store.collectGarbage()
  assert.deepEqual([report.objects, report.tables, report.manifests], [2, 1, 0])
  assert.deepEqual(await keysOf(/^object\//), [])
})
