/** Goal: a follower reads new objects whole, and wastes little on old ones. Others read extents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ExtentLocation, Metastore } from 'waymark'
import { BacklogReader } from '../../src/log/read/backlog-reader.ts'
import { ExtentReader } from '../../src/log/read/extent-reader.ts'
import { PieceCache } from '../../src/log/read/piece-cache.ts'
import type { ReadableLog } from '../../src/log/read/readable-log.ts'
import { NO_LOGGER } from '../log/storage.ts'
import { newBuffers } from '../support/buffers.ts'

const [KB, MB] = [1000, 1_000_000]
const [FOLLOWER, LEADER] = [{ newFrom: 100 }, {}]

/** The size of the range that is read for an extent. */
async function readOf(
  kind: { newFrom?: number },
  baseOffset: number,
  sizeBytes: number,
  footerPosition = 8 * MB,
  cacheBytes = 100 * MB,
): Promise<number> {
  let readBytes = 0
  const get: Metastore['objects']['get'] = async (_, range) => {
    readBytes += range?.sizeBytes ?? 0
    throw new Error('only the size counts')
  }
  const pieces = new PieceCache({ objects: { get } } as Metastore, cacheBytes, newBuffers())
  const reader = new BacklogReader(pieces, new ExtentReader(pieces, NO_LOGGER))
  const offsets = { baseOffset, lastOffset: baseOffset }
  const extent = {
    objectId: 'o',
    position: 5,
    ...offsets,
    sizeBytes,
    footerPosition,
  } as ExtentLocation
  const log = { ...kind, handle: {}, tail: {}, committed: baseOffset + 1 } as ReadableLog
  const wish = { log, offset: baseOffset, sizeBytesMax: 1, extent, previous: undefined }
  await reader.load([wish], 1, 1000)
  return readBytes
}

test('a new object is read whole, if the cache has room for it', async () => {
  assert.equal(await readOf(FOLLOWER, 100, KB), 8 * MB)
  assert.equal(await readOf(FOLLOWER, 100, KB, 8 * MB, 16 * MB), KB)
  assert.equal(await readOf(FOLLOWER, 100, 0), 0)
  assert.equal(await readOf(LEADER, 100, KB), KB)
})

test('an old object is read whole if it is small, or much of it is wanted', async () => {
  assert.equal(await readOf(FOLLOWER, 99, KB), KB)
  assert.equal(await readOf(FOLLOWER, 99, KB, 200 * KB), 200 * KB)
  assert.equal(await readOf(FOLLOWER, 99, 600 * KB), 8 * MB)
  assert.equal(await readOf(LEADER, 99, 600 * KB), 600 * KB)
})
