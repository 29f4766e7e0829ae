/**
 * Turns extents into GETs. Extents that lie near each other in an object share one. The bytes
 * between them are read too, so a gap is bounded by the size of the extent behind it.
 */
import type { Walk } from '../../base/in-slices.ts'
import { sorting } from '../../base/sorting.ts'
import type { ObjectRange } from './piece-cache.ts'

/** A gap may have so many bytes, and so many times those of its extent, up to the greatest. */
const GAP_BYTES_FREE = 4096
const GAP_RATIO = 16
const GAP_BYTES_MAX = 256 * 1024
export const RANGE_BYTES_MAX: number = 16 * 1024 * 1024

export interface Wanted {
  readonly extent: ObjectRange
  /** The lower, the sooner the extent is needed. */
  readonly rank: number
}

export interface JoinedRange<T> extends ObjectRange {
  /** The lowest of its parts. */
  rank: number
  sizeBytes: number
  readonly parts: T[]
}

/**
 * The ranges that cover all extents, by rank.
 * @param sizeBytesMax only a single extent makes a larger range
 */
export function* joining<T extends Wanted>(
  wanted: readonly T[],
  sizeBytesMax: number = Number.POSITIVE_INFINITY,
): Walk<JoinedRange<T>[]> {
  const ranges: JoinedRange<T>[] = []
  const lastOfObject = new Map<string, JoinedRange<T>>()
  for (const part of yield* sorting(wanted, (a, b) => a.extent.position - b.extent.position)) {
    yield
    const { objectId, position, sizeBytes } = part.extent
    const last = lastOfObject.get(objectId)
    if (last !== undefined && isNear(last, part.extent, sizeBytesMax)) {
      last.sizeBytes = Math.max(last.sizeBytes, position + sizeBytes - last.position)
      last.rank = Math.min(last.rank, part.rank)
      last.parts.push(part)
      continue
    }
    const range = { objectId, position, sizeBytes, rank: part.rank, parts: [part] }
    lastOfObject.set(objectId, range)
    ranges.push(range)
  }
  return yield* sorting(ranges, (a, b) => a.rank - b.rank)
}

/**
 * As joining(), for a reader who pays for each GET and is in no hurry. It bridges further gaps, the
 * smallest first, as long as all ranges together have at most `ratio` times the extents' bytes.
 */
export function* bridging<T extends Wanted>(
  wanted: readonly T[],
  ratio: number,
): Walk<JoinedRange<T>[]> {
  const ranges = yield* sorting(yield* joining(wanted), byPlace)
  let spareBytes = wanted.reduce((sum, { extent }) => sum + ratio * extent.sizeBytes, 0)
  const gaps: { behind: JoinedRange<T>; sizeBytes: number }[] = []
  for (const [i, behind] of ranges.entries()) {
    spareBytes -= behind.sizeBytes
    yield
    if (i === 0 || ranges[i - 1].objectId !== behind.objectId) continue
    const sizeBytes = behind.position - ranges[i - 1].position - ranges[i - 1].sizeBytes
    if (sizeBytes <= GAP_BYTES_MAX) gaps.push({ behind, sizeBytes })
  }
  const bridged = new Set<JoinedRange<T>>()
  for (const { behind, sizeBytes } of yield* sorting(gaps, (a, b) => a.sizeBytes - b.sizeBytes)) {
    spareBytes -= sizeBytes
    if (spareBytes < 0) break
    bridged.add(behind)
    yield
  }
  const joined: JoinedRange<T>[] = []
  for (const range of ranges) {
    const last = joined[joined.length - 1]
    const sizeBytes = bridged.has(range) ? range.position + range.sizeBytes - last.position : 0
    if (sizeBytes === 0 || sizeBytes > RANGE_BYTES_MAX) joined.push(range)
    else {
      last.sizeBytes = Math.max(last.sizeBytes, sizeBytes)
      last.rank = Math.min(last.rank, range.rank)
      for (const part of range.parts) last.parts.push(part)
    }
    yield range.parts.length
  }
  return yield* sorting(joined, (a, b) => a.rank - b.rank)
}

function byPlace(a: ObjectRange, b: ObjectRange): number {
  if (a.objectId === b.objectId) return a.position - b.position
  return a.objectId < b.objectId ? -1 : 1
}

function isNear(
  range: ObjectRange,
  { position, sizeBytes }: ObjectRange,
  bytesMax: number,
): boolean {
  const gap = position - (range.position + range.sizeBytes)
  const gapMax = Math.min(GAP_BYTES_MAX, GAP_BYTES_FREE + GAP_RATIO * sizeBytes)
  const joinedBytes = position + sizeBytes - range.position
  return gap <= gapMax && joinedBytes <= Math.min(RANGE_BYTES_MAX, bytesMax)
}
