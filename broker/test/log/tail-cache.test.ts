/**
 * Goal: a tail gives whole batches from any offset that it has, and says when it has it no more.
 * Method: batches of known sizes, in caches with room for some of them.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Tail, TailCache } from '../../src/log/read/tail-cache.ts'
import type { RecordBatch } from '../../src/protocol/record-batch.ts'
import { newBatch } from '../batches.ts'
import { newBuffers } from '../support/buffers.ts'

/** Two records from this offset on. */
function pairAt(baseOffset: number): RecordBatch {
  const batch = newBatch({ timestamps: [1, 2] })
  batch.assign(baseOffset, 1)
  return batch
}

function add(cache: TailCache, tail: Tail, batch: RecordBatch): void {
  const kept = cache.kept(batch)
  tail.add(kept)
  cache.count(tail, kept)
}

const SIZE = pairAt(0).bytes.length
const ROOM = 500

test('reads whole batches from the one with the offset on', () => {
  const tail = new Tail()
  const batches = [10, 12, 14].map(pairAt)
  const cache = new TailCache(1_000_000, newBuffers())
  for (const batch of batches) add(cache, tail, batch)
  const bytes = batches.map(batch => batch.bytes)
  assert.equal(tail.baseOffset, 10)
  assert.equal(tail.read(9, 1000), undefined)
  assert.deepEqual(tail.read(10, 1000), bytes)
  assert.deepEqual(tail.read(13, 1000), bytes.slice(1))
  assert.deepEqual(tail.read(12, 2 * SIZE), bytes.slice(1))
  assert.deepEqual(tail.read(12, 2 * SIZE - 1), [bytes[1]])
  assert.deepEqual(tail.read(15, 0), [bytes[2]], 'the first one comes whatever its size')
  assert.deepEqual(tail.read(15, SIZE - 1, false), [])
  assert.deepEqual(tail.read(16, 1000), [], 'the end')
  assert.deepEqual(tail.read(15, SIZE, false), [bytes[2]])
})

test('the oldest batch of all partitions goes first', () => {
  const cache = new TailCache(3 * (SIZE + ROOM), newBuffers())
  const [one, other] = [new Tail(), new Tail()]
  add(cache, one, pairAt(0))
  add(cache, other, pairAt(0))
  add(cache, other, pairAt(2))
  add(cache, other, pairAt(4))
  assert.deepEqual([one.baseOffset, other.baseOffset], [undefined, 0])
  add(cache, one, pairAt(2))
  assert.deepEqual([one.baseOffset, other.baseOffset], [2, 2])
  assert.ok(one.read(1, 1000) === undefined)
})

test('a tail that was cleared takes nothing from the others', () => {
  const cache = new TailCache(2 * (SIZE + ROOM), newBuffers())
  const [cleared, other] = [new Tail(), new Tail()]
  add(cache, cleared, pairAt(0))
  add(cache, other, pairAt(0))
  cleared.clear()
  add(cache, other, pairAt(2))
  assert.equal(other.baseOffset, 0)
  assert.equal(cache.sizeBytes, 2 * (SIZE + ROOM))
})

test('a long history is forgotten again', () => {
  const cache = new TailCache(10 * (SIZE + ROOM), newBuffers())
  const tail = new Tail()
  for (let i = 0; i < 5000; i++) add(cache, tail, pairAt(2 * i))
  assert.equal(tail.baseOffset, 2 * 4990)
  assert.equal(tail.read(9999, 1000)?.length, 1)
})
