/**
 * Chooses the objects that a follower reads whole. It has no tail cache, and its consumers ask for
 * the extents of an object one after the other: a GET for each would cost more than the follower
 * saves. Of a large old object, a fetch that wants little reads only that.
 */
import type { ExtentLocation } from 'waymark'
import { mapping, type Walk } from '../../base/in-slices.ts'
import { RANGE_BYTES_MAX } from './joined-ranges.ts'
import type { ReadableLog } from './readable-log.ts'

/** A smaller object takes hardly longer than a part of it. */
const SMALL_BYTES = 256 * 1024
/** An old object may have so many times the bytes that a fetch wants of it. */
const WASTE_RATIO_MAX = 16
/** The cache must have room for so many objects. */
const CACHED_MIN = 4

interface Part {
  readonly extent: ExtentLocation
  readonly log: Pick<ReadableLog, 'newFrom'>
}

/** The parts; those of a chosen object have the range of all its batches. */
export function* withWholeObjects<T extends Part>(
  parts: readonly T[],
  cacheBytes: number,
): Walk<readonly T[]> {
  /** By object: the size up to which it is worth reading whole. */
  const worth = new Map<string, number>()
  for (const { extent, log } of parts) {
    yield
    if (log.newFrom === undefined || extent.sizeBytes === 0) continue
    const isNew = extent.baseOffset >= log.newFrom
    const bytes = isNew ? Number.POSITIVE_INFINITY : WASTE_RATIO_MAX * extent.sizeBytes
    worth.set(extent.objectId, (worth.get(extent.objectId) ?? SMALL_BYTES) + bytes)
  }
  if (worth.size === 0) return parts
  const bytesMax = Math.min(RANGE_BYTES_MAX, cacheBytes / CACHED_MIN)
  return yield* mapping(parts, part => {
    const { objectId, footerPosition: sizeBytes } = part.extent
    if (sizeBytes > Math.min(worth.get(objectId) ?? -1, bytesMax)) return part
    return { ...part, extent: { ...part.extent, position: 0, sizeBytes } }
  })
}
