/** Goal: a follower reads new objects whole, and wastes little on old ones. Others read extents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ExtentLocation } from 'waymark'
import { atOnce } from '../../src/base/in-slices.ts'
import { withWholeObjects } from '../../src/log/read/whole-objects.ts'

const [KB, MB] = [1000, 1_000_000]
const [FOLLOWER, LEADER] = [{ newFrom: 100 }, {}]

/** The size of the range that is read for an extent. */
function readOf(
  log: { newFrom?: number },
  baseOffset: number,
  sizeBytes: number,
  footerPosition = 8 * MB,
  cacheBytes = 100 * MB,
): number {
  const extent = { objectId: 'o', position: 5, baseOffset, sizeBytes, footerPosition }
  return atOnce(withWholeObjects([{ log, extent: extent as ExtentLocation }], cacheBytes))[0].extent
    .sizeBytes
}

test('a new object is read whole, if the cache has room for it', () => {
  assert.equal(readOf(FOLLOWER, 100, KB), 8 * MB)
  assert.equal(readOf(FOLLOWER, 100, KB, 8 * MB, 16 * MB), KB)
  assert.equal(readOf(FOLLOWER, 100, 0), 0)
  assert.equal(readOf(LEADER, 100, KB), KB)
})

test('an old object is read whole if it is small, or much of it is wanted', () => {
  assert.equal(readOf(FOLLOWER, 99, KB), KB)
  assert.equal(readOf(FOLLOWER, 99, KB, 200 * KB), 200 * KB)
  assert.equal(readOf(FOLLOWER, 99, 600 * KB), 8 * MB)
  assert.equal(readOf(LEADER, 99, 600 * KB), 600 * KB)
})
