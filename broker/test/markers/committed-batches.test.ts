/**
 * Goal: the parts of an answer keep their memory until the last one is sent, and no longer.
 * Method: a buffer that its last release frees at once, cut around an aborted batch.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { atOnce } from '../../src/base/in-slices.ts'
import { AbortedRange } from '../../src/log/producers/aborted-range.ts'
import { committedBatches } from '../../src/log/producers/committed-batches.ts'
import { adopt, release } from '../../src/memory/buffer-pool.ts'
import { newBatch } from '../batches.ts'

test('each part that is left of a piece holds its memory', () => {
  const batches = [1, 2, 1].map((producerId, offset) => {
    const value = Buffer.alloc(100_000)
    const batch = newBatch({ value, producerId, baseSequence: 0, isTransactional: true })
    batch.assign(offset, 1)
    return batch.bytes
  })
  const piece = Buffer.concat(batches)
  adopt(piece)
  const abort = { producerId: 2, firstOffset: 1, markerOffset: 3, stableOffset: 4 }
  const parts = atOnce(committedBatches([piece], 0, new AbortedRange(0, 4, [abort])))
  assert.deepEqual(parts, [batches[0], batches[2]])
  release(parts[0])
  assert.ok(batches[2].equals(parts[1]))
  release(parts[1])
  assert.equal(piece.buffer.byteLength, 0)
})
