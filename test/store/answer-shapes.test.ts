/**
 * Goal: V8 never gives up the shape of an answer (codec/kept-shapes.ts), which would make each call
 * of a long-running program slower.
 * Method: V8 tells whether answers with small numbers have the shape of later ones with large numbers.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { ByteWriter } from '../../src/codec/bytes.ts'
import {
  decodeExtent,
  decodePartition,
  encodeExtent,
  encodePartition,
} from '../../src/codec/rows.ts'
import { ExtentColumns, Metastore } from '../../src/index.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

setFlagsFromString('--allow-natives-syntax')
const haveSameShape = new Function('a', 'b', 'return %HaveSameMap(a, b)')

const LARGE = 2 ** 40

/** The answers about a new partition with one extent, all of whose numbers are about `size`. */
async function answersOf(store: Metastore, size: number) {
  const topicPartition = { topicId: randomUUID(), partition: 0 }
  const partition = store.partition(topicPartition.topicId, 0)
  const [objectId] = await partition.preregisterObjects(1)
  // Not in the order of any answer's fields, whose shape these literals would change.
  const extent = {
    topicPartition,
    sizeBytes: size,
    position: size,
    maxTimestamp: size,
    baseOffset: 0,
    lastOffset: size,
  }
  await store.addObjects({
    objects: [{ extents: [extent], objectId, footerPosition: 2 * size, sizeBytes: 3 * size }],
    terms: [{ topicPartition, terms: [{ term: 1, startOffset: 0 }] }],
  })
  const queries = [{ topicPartition, offset: 1 }]
  const columns = new ExtentColumns(1)
  await store.findByOffsetsInto([topicPartition], [1], columns)
  const writing = partition.setStartOffset(1)
  const fromWorker = partition.findByTimestamp(0)
  await writing
  const lookups = {
    fromWorker: await fromWorker,
    sync: partition.findByOffsetSync(1),
    awaited: await partition.findByOffset(1),
    byTimestamp: await partition.findByTimestamp(0),
    batch: (await store.findByOffsets(queries))[0],
    columns: columns.location(0),
  }
  const others = {
    offsets: await partition.getOffsets(),
    size: await partition.getSize(),
    listed: (await partition.listExtents()).extents[0],
    listedWithObject: (await partition.listExtents({ includeObject: true })).extents[0],
    itsObject: (await partition.listExtents({ includeObject: true })).extents[0].object,
  }
  return { lookups, others }
}

/** The names of the objects in `before` whose shape is not that of their namesakes. */
function changed(before: Record<string, unknown>, after: Record<string, unknown>): string[] {
  return Object.keys(before).filter(name => !haveSameShape(before[name], after[name]))
}

test('all lookups answer in one shape, and large numbers change that of no answer', async t => {
  const dataDir = await temporaryDirectory()
  t.after(() => rm(dataDir, { recursive: true }))
  await using store = await Metastore.open({
    dataDir,
    objectStore: `memory:${randomUUID()}`,
    shards: 1,
  })
  const small = await answersOf(store, 10)
  const large = await answersOf(store, LARGE)
  assert.deepEqual(
    changed({ ...small.lookups, ...small.others }, { ...large.lookups, ...large.others }),
    [],
  )
  const odd = Object.entries(large.lookups).filter(
    ([, one]) => !haveSameShape(one, small.lookups.sync),
  )
  assert.deepEqual(odd, [])
})

test('large numbers do not change the shape of the rows that scans decode', () => {
  const key = new Uint8Array(1)
  const rowsOf = (n: number) => {
    const fields = {
      ...{
        objectId: new Uint8Array(16),
        lastOffset: n,
        maxTimestamp: n,
        position: n,
        sizeBytes: n,
      },
      ...{ footerPosition: n, objectSizeBytes: n, logBytes: n, logExtents: n },
      ...{ startOffset: n, nextOffset: n, cleaningEpoch: n, extentCount: n },
    }
    return {
      extent: decodeExtent(key, encodeExtent(new ByteWriter(), fields)),
      partition: decodePartition(key, encodePartition(new ByteWriter(), fields)),
    }
  }
  assert.deepEqual(changed(rowsOf(1), rowsOf(LARGE)), [])
})
