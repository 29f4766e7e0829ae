/**
 * Turns extents into GETs. Extents that lie near each other in an object share one. The bytes
 * between them are read too, so a gap is bounded by the size of the extent behind it.
 */
import { atOnce, type Walk } from '../../base/in-slices.ts'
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

/** The ranges that cover all extents, by rank. */
export function joinRanges<T extends Wanted>(wanted: readonly T[]): JoinedRange<T>[] {
  return atOnce(joining(wanted))
}

/** As joinRanges(), for a list of any length. */
export function* joining<T extends Wanted>(wanted: readonly T[]): Walk<JoinedRange<T>[]> {
  const ranges: JoinedRange<T>[] = []
  const lastOfObject = new Map<string, JoinedRange<T>>()
  for (const part of yield* sorting(wanted, (a, b) => a.extent.position - b.extent.position)) {
    yield
    const { objectId, position, sizeBytes } = part.extent
    const last = lastOfObject.get(objectId)
    if (last !== undefined && isNear(last, part.extent)) {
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

function isNear(range: ObjectRange, { position, sizeBytes }: ObjectRange): boolean {
  const gap = position - (range.position + range.sizeBytes)
  const gapMax = Math.min(GAP_BYTES_MAX, GAP_BYTES_FREE + GAP_RATIO * sizeBytes)
  return gap <= gapMax && position + sizeBytes - range.position <= RANGE_BYTES_MAX
}
