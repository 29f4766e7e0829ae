/**
 * Goal: a batch of lookups enters each shard once, keeps all of them until its end, and is not
 * disturbed by another call.
 * Method: notes the calls of ReadsHere and the words of the seat during batches of several windows.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { ExtentColumns, Metastore } from '../../../src/index.ts'
import { ReadsHere } from '../../../src/main/shard/reads-here.ts'
import { SeatWords } from '../../../src/main/sharing/seat-words.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const SHARDS = 4
const topicId = '11111111-1111-4111-8111-111111111111'
const partitions = Array.from({ length: 200 }, (_, row) => ({ topicId, partition: row % 20 }))
const offsets = partitions.map(() => 0)
const lastOffsets = partitions.map(({ partition }) => partition)

/** Each partition has one extent, whose last offset is the partition's number. */
async function filled(t: TestContext): Promise<Metastore> {
  const dataDir = await temporaryDirectory()
  const store = await Metastore.open({
    dataDir,
    objectStore: `memory:${randomUUID()}`,
    shards: SHARDS,
    workers: 1,
  })
  t.after(() => store.close().then(() => rm(dataDir, { recursive: true })))
  const append = async (topicPartition: (typeof partitions)[0]) => {
    const [objectId] = await store.preregisterObjects(topicPartition, 1)
    const range = { baseOffset: 0, lastOffset: topicPartition.partition, maxTimestamp: 1 }
    const extents = [{ topicPartition, ...range, position: 0, sizeBytes: 1 }]
    await store.addObjects({
      objects: [{ objectId, footerPosition: 1, sizeBytes: 2, extents }],
      terms: [{ topicPartition, terms: [{ term: 1, startOffset: 0 }] }],
    })
  }
  await Promise.all(partitions.slice(0, 20).map(append))
  return store
}

test('a batch enters each shard once, and leaves none before it has all answers', async t => {
  const store = await filled(t)
  const columns = new ExtentColumns(partitions.length)
  const enter = t.mock.method(ReadsHere.prototype, 'enter')
  const count = t.mock.method(ReadsHere.prototype, 'count')
  const { leave } = ReadsHere.prototype
  const left: boolean[] = []
  t.mock.method(ReadsHere.prototype, 'leave', function (this: ReadsHere) {
    left.push(lastOffsets.every((last, row) => columns.lastOffsets[row] === last))
    leave.call(this)
  })
  await store.findByOffsetsInto(partitions, offsets, columns)
  assert.equal(enter.mock.callCount(), SHARDS)
  assert.deepEqual(left, new Array(SHARDS).fill(true))
  assert.equal(
    count.mock.calls.reduce((sum, { arguments: [answered] }) => sum + answered, 0),
    partitions.length,
  )
})

test('a getter that makes another batch does not change the first one', async t => {
  const store = await filled(t)
  const [columns, inner] = [new ExtentColumns(partitions.length), new ExtentColumns(1)]
  await store.findByOffsetsInto(partitions, offsets, columns)
  const asking = {
    topicId,
    get partition() {
      void store.findByOffsetsInto([partitions[7]], [0], inner)
      return 1
    },
  }
  await store.findByOffsetsInto(partitions.with(1, asking), offsets, columns)
  assert.deepEqual([[...columns.lastOffsets], inner.lastOffsets[0]], [lastOffsets, 7])
})

test('a seat names the view of each shard that its thread reads', () => {
  const seat = new SeatWords()
  seat.beginRead(0, 5)
  seat.beginRead(1023, 9)
  const reading = () => [
    seat.isReading(0, 5, 6),
    seat.isReading(1023, 9, 10),
    seat.isReading(0, 6, 10),
  ]
  assert.deepEqual(reading(), [true, true, false])
  seat.endRead(1023)
  assert.deepEqual(reading(), [true, false, false])
})
