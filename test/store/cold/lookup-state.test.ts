/**
 * Goal: a call with many lookups sees one state of a shard, also when memory has only some answers.
 * Method: another thread's write replaces an extent in memory and one in the bucket. It waits for
 * the bucket, and the lookups wait behind it.
 * @slow
 */
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { OFFSETS } from '../../../bench/cold/formula.ts'
import { levelled } from '../../../bench/cold/shapes.ts'
import { type AttachedMetastore, ExtentColumns, Metastore } from '../../../src/index.ts'
import { until } from '../../support/until.ts'
import { Source, TABLE_ANSWERS } from './scene.ts'

type Store = Metastore | AttachedMetastore
type Query = Parameters<Store['findByOffsets']>[0][number]

const OBJECT_IDS: Record<string, (store: Store, queries: Query[]) => Promise<unknown[]>> = {
  async findByOffsets(store, queries) {
    const found = await store.findByOffsets(queries)
    return found.map(one => ('objectId' in one ? one.objectId : one))
  },
  async findByOffsetsInto(store, queries) {
    const columns = new ExtentColumns(queries.length)
    const partitions = queries.map(one => one.topicPartition)
    const offsets = queries.map(one => one.offset)
    await store.findByOffsetsInto(partitions, offsets, columns)
    return queries.map((_, row) => columns.objectId(row))
  },
}

let source: Source
before(async () => {
  source = await Source.write({ partitions: 2, runs: levelled(200, 100), perObject: 1 })
})

for (const [name, lookUp] of Object.entries(OBJECT_IDS)) {
  for (const place of ['the main thread', 'an attached thread']) {
    test(`${name} on ${place} has all of another thread's write, or none`, async () => {
      await using scene = await source.restore({ cacheBytesMax: 0, blockCacheBytesMax: 0 })
      const { store, bucket, formula, rounds } = scene
      await scene.commit([0], rounds)
      await using attached = await Metastore.attach(store.share())
      const [reader, writer] = place === 'the main thread' ? [store, attached] : [attached, store]
      const queries = [
        { topicPartition: formula.tp(0), offset: rounds * OFFSETS },
        { topicPartition: formula.tp(1), offset: 0 },
      ]
      const old = await lookUp(reader, queries)
      const [objectId] = await writer.preregisterObjects(formula.tp(0), 1)
      const extents = queries.map(({ topicPartition, offset }, position) => {
        const range = { baseOffset: offset, lastOffset: offset + OFFSETS - 1 }
        return { topicPartition, ...range, maxTimestamp: 1, position, sizeBytes: 1 }
      })
      const held = bucket.hold(TABLE_ANSWERS)
      const writing = writer.replaceObjects({
        objects: [{ objectId, footerPosition: 2, sizeBytes: 3, extents }],
        expectedEpochs: queries.map(({ topicPartition }) => ({ topicPartition, epoch: 0 })),
      })
      await until('the write waits for the bucket', () => held.waiting > 0)
      const reading = lookUp(reader, queries)
      held.end()
      const [found] = await Promise.all([reading, writing])
      assert.deepEqual(found, found.includes(objectId) ? [objectId, objectId] : old)
    })
  }
}
