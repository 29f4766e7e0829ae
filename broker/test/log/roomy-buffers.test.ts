/**
 * Goal: objects of many sizes use the same buffers again, but only after the store has let go of
 * them, and the limits count the whole buffers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Metastore } from 'waymark'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import { PIECE_BYTES } from '../../src/log/read/piece.ts'
import { PieceCache } from '../../src/log/read/piece-cache.ts'
import { type BufferPool, release } from '../../src/memory/buffer-pool.ts'
import { Counts } from '../../src/metrics/counts.ts'
import { newTopic, openKit, outcomeOf, sized } from '../leaderless/log-kit.ts'
import { newBuffers } from '../support/buffers.ts'

const KIB = 1024

function newCache(buffers: BufferPool, sizeBytesMax: number, get: Metastore['objects']['get']) {
  const counts = new Counts()
  const cache = new PieceCache({ objects: { get } } as Metastore, sizeBytesMax, buffers, counts)
  const read = (objectId: string, sizeBytes: number) =>
    cache.read({ objectId, position: 0, sizeBytes }, '', false)
  const share = counts.memory.get('extent_cache')
  return { cache, read, usedBytes: () => share?.usedBytes(), bytesMax: share?.bytesMax }
}

test('a small cache reports the limit up to which it keeps pieces for slow fetches', async () => {
  const { cache, read, usedBytes, bytesMax } = newCache(newBuffers(), KIB, async () => Buffer.of())
  const pieceBytes = 1024 * KIB - PIECE_BYTES
  for (let i = 0; i < 8; i++) {
    const piece = read(`${i}`, pieceBytes)
    cache.reserve(piece, true)
    await piece.reading
  }
  assert.ok(Number(usedBytes()) >= 7 * pieceBytes)
  assert.equal(bytesMax, 8 * 1024 * KIB)
  cache.close()
})

test('the cache and the queue count the whole buffer of a piece', async () => {
  const buffers = newBuffers()
  for (const spare of [1, 2, 3].map(() => buffers.lease(128 * KIB))) release(spare)
  const { cache, read, usedBytes } = newCache(buffers, 300 * KIB, async () => new Uint8Array(0))
  const wholeBytes = 128 * KIB + PIECE_BYTES
  const piece = read('read', 90 * KIB)
  await piece.reading
  assert.deepEqual([usedBytes(), cache.queue.backlogs.usedBytes()], [wholeBytes, wholeBytes])
  cache.reserve(piece, true)
  assert.equal(usedBytes(), wholeBytes)
  cache.unreserve(piece)
  cache.done(piece)
  assert.equal(cache.queue.backlogs.usedBytes(), 0)
  for (const id of ['a', 'b']) cache.keep(id, buffers.lease(90 * KIB, 'roomy'))
  assert.equal(usedBytes(), 2 * wholeBytes)
  assert.equal(cache.find(piece), undefined)
  cache.close()
  assert.equal(usedBytes(), 0)
  buffers.close()
})

test('a cache of objects that differ in size soon needs few new buffers', async () => {
  const buffers = newBuffers()
  const { cache, read } = newCache(buffers, 2048 * KIB, async () => new Uint8Array(0))
  const seen = new Set<ArrayBufferLike>()
  for (let i = 0; i < 60; i++) {
    const piece = read(`${i}`, (330 - 2 * i) * KIB)
    seen.add((await piece.reading).buffer)
    cache.done(piece)
  }
  assert.ok(seen.size <= 12, `${seen.size} buffers`)
  cache.close()
  buffers.close()
})

test('the buffer of a GET is used again only when the store has ended it', async () => {
  const buffers = newBuffers()
  const [targets, failures] = [[] as unknown[], [] as ((error: Error) => void)[]]
  const { cache, read } = newCache(buffers, 0, (_id, _range, options) => {
    targets.push(options?.into?.buffer)
    return new Promise((_, reject) => failures.push(reject))
  })
  cache.done(read('abandoned', 120 * KIB))
  cache.close(new Error('closed'))
  assert.notEqual(buffers.lease(100 * KIB, 'roomy').buffer, targets[0])
  failures[0](new Error('lost'))
  await until('it is a spare', () => buffers.lease(100 * KIB, 'roomy').buffer === targets[0])
  buffers.close()
})

test('bufferBytesMax counts the whole buffer of an upload', async t => {
  await using kit = await openKit()
  await using log = kit.newLog({ bufferBytesMax: 2600 * KIB, cacheBytesMax: 2 ** 30 })
  const [tp] = newTopic()
  const puts = t.mock.method(kit.store.objects, 'put')
  const produce = (sizeBytes: number) => outcomeOf(log.produce(tp, sized('a', sizeBytes)))
  // The copy of this batch becomes the spare in which the next object lies.
  await produce(1000 * KIB)
  const held = kit.bucket.hold(RECORD_PUTS)
  const first = produce(700 * KIB)
  await held.reached()
  assert.equal((puts.mock.calls[1].arguments[1] as Buffer).buffer.byteLength, 1024 * KIB)
  // A shard takes as much as it leaves free, so 700 + 1000 would fit without the slack.
  assert.equal(await produce(1000 * KIB), 'NOT_ENOUGH_REPLICAS')
  held.end()
  assert.deepEqual([await first, await produce(1000 * KIB)], [1, 2])
})
