/**
 * Goal: a backlog costs fetches, round trips and bytes by its size, not by how it was written.
 * Method: Fetch over logs that have just started, and a bucket that counts and holds its reads.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import fc from 'fast-check'
import { RECORD_GETS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import { atOnce } from '../../src/base/in-slices.ts'
import { joining } from '../../src/log/read/joined-ranges.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { newBatch } from '../batches.ts'
import { append, fetchAll, MIB, offsetsOf, SIZE } from './fetches.ts'
import { newBroker, openStorage, type Storage, TOPIC_ID } from './storage.ts'

const PATIENT = { maxWaitMs: 1_000_000 }

function range(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, i) => from + i)
}

/** Counts the bytes that come from the bucket from now on. */
function countBytes({ bucket }: Storage): { bytes: number } {
  const count = { bytes: 0 }
  bucket.intercept({ ...RECORD_GETS, after: true }, ({ sizeBytes = 0 }) => {
    count.bytes += sizeBytes
  })
  return count
}

test('a fetch reads hundreds of small objects, 128 at a time', async () => {
  await using storage = await openStorage()
  const { bucket, store } = storage
  await append(storage.newLogs(), 0, 300)
  const broker = newBroker(store, storage.newLogs(), 1)
  const held = bucket.hold(RECORD_GETS)
  const first = fetchAll(broker, [{ partition: 0, offset: 0 }], PATIENT)
  await until(() => held.count === 128)
  held.end()
  assert.deepEqual(offsetsOf((await first)[0]), range(0, 256))
  const [second] = await fetchAll(broker, [{ partition: 0, offset: 256 }], PATIENT)
  assert.deepEqual(offsetsOf(second), range(256, 300))
  assert.equal(bucket.count(RECORD_GETS), 300)
})

test('a slow object ends the answer, and is not read twice', async () => {
  await using storage = await openStorage()
  const { bucket, store } = storage
  await append(storage.newLogs(), 0, 5)
  const broker = newBroker(store, storage.newLogs(), 1)
  const isSecond = (): boolean => bucket.count(RECORD_GETS) === 2
  const held = bucket.hold({ method: 'get', key: key => key.startsWith('object/') && isSecond() })
  assert.deepEqual((await fetchAll(broker, [{ partition: 0, offset: 0 }])).map(offsetsOf), [[0]])
  const next = fetchAll(broker, [{ partition: 0, offset: 1 }], PATIENT)
  held.end()
  assert.deepEqual((await next).map(offsetsOf), [[1, 2, 3, 4]])
  assert.equal(bucket.count(RECORD_GETS), 5)
})

test('a damaged object ends the answer, and the fetch that begins with it fails', async () => {
  await using storage = await openStorage()
  await append(storage.newLogs(), 0, 5)
  const broker = newBroker(storage.store, storage.newLogs(), 1)
  storage.bucket.damage(RECORD_GETS, bytes => {
    if (bytes[7] === 3) bytes[SIZE - 1] ^= 1
  })
  const [before] = await fetchAll(broker, [{ partition: 0, offset: 0 }], PATIENT)
  assert.deepEqual([before.errorCode, offsetsOf(before)], [ERROR.NONE, [0, 1, 2]])
  const [at] = await fetchAll(broker, [{ partition: 0, offset: 3 }], PATIENT)
  assert.equal(at.errorCode, ERROR.KAFKA_STORAGE_ERROR)
})

test('a quiet partition is read without the busy one beside it', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const [quiet, busy] = await Promise.all([logs.open(TOPIC_ID, 0), logs.open(TOPIC_ID, 1)])
  const value = Buffer.alloc(100_000)
  for (let i = 0; i < 50; i++) {
    await Promise.all([busy.append(newBatch({ value })), quiet.append(newBatch())])
  }
  const read = countBytes(storage)
  const broker = newBroker(storage.store, storage.newLogs(), 2)
  const [answer] = await fetchAll(broker, [{ partition: 0, offset: 0 }], PATIENT)
  assert.deepEqual(offsetsOf(answer), range(0, 50))
  assert.equal(read.bytes, 50 * SIZE)
})

test('a consumer that stops has cost three times its bytes at most', async () => {
  await using storage = await openStorage()
  await append(storage.newLogs(), 0, 200)
  const read = countBytes(storage)
  const broker = newBroker(storage.store, storage.newLogs(), 1)
  for (const offset of [0, 2, 4]) {
    const [answer] = await fetchAll(broker, [{ partition: 0, offset, bytes: 2 * SIZE }], PATIENT)
    assert.deepEqual(offsetsOf(answer), [offset, offset + 1])
    for (let i = 0; i < 5; i++) await nextTurn()
  }
  assert.ok(read.bytes > 6 * SIZE && read.bytes <= 18 * SIZE, `${read.bytes / SIZE} batches`)
})

test('every other partition of many objects costs one GET for each object', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const opened = await Promise.all(range(0, 100).map(one => logs.open(TOPIC_ID, one)))
  for (let i = 0; i < 10; i++) await Promise.all(opened.map(log => log.append(newBatch())))
  // Without a cache, a fetch still keeps what it has read until it answers.
  const broker = newBroker(storage.store, storage.newLogs({ readCacheBytesMax: 0 }), 100)
  const wanted = range(0, 50).map(i => ({ partition: 2 * i, offset: 0, bytes: MIB }))
  for (const answer of await fetchAll(broker, wanted, PATIENT)) {
    assert.deepEqual(offsetsOf(answer), range(0, 10))
  }
  assert.equal(storage.bucket.count(RECORD_GETS), 10)
})

test('joined ranges cover each extent once, and are in proportion to them', () => {
  const piece = fc.record({
    object: fc.nat(2),
    gap: fc.oneof(fc.constant(0), fc.nat(10_000), fc.nat(MIB)),
    sizeBytes: fc.oneof(fc.integer({ min: 61, max: 500 }), fc.integer({ min: 61, max: MIB })),
    rank: fc.nat(100),
  })
  fc.assert(
    fc.property(fc.array(piece, { maxLength: 40 }), pieces => {
      const ends = [0, 0, 0]
      const wanted = pieces.map(({ object, gap, sizeBytes, rank }) => {
        const position = ends[object] + gap
        ends[object] = position + sizeBytes
        return { extent: { objectId: `${object}`, position, sizeBytes }, rank }
      })
      const ranges = atOnce(joining(wanted.toReversed()))
      assert.deepEqual(new Set(ranges.flatMap(({ parts }) => parts)), new Set(wanted))
      for (const [i, { objectId, position, sizeBytes, rank, parts }] of ranges.entries()) {
        let allowedBytes = 0
        for (const { extent } of parts) {
          assert.equal(extent.objectId, objectId)
          assert.ok(extent.position >= position)
          assert.ok(extent.position + extent.sizeBytes <= position + sizeBytes)
          allowedBytes += 17 * extent.sizeBytes + 4096
        }
        assert.ok(sizeBytes <= allowedBytes)
        assert.equal(rank, Math.min(...parts.map(part => part.rank)))
        assert.ok(i === 0 || ranges[i - 1].rank <= rank)
      }
    }),
  )
})
