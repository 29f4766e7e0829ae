/**
 * A set of object ids in bounded memory. Beyond its bound it joins the ranges that are nearest in
 * time, so it may hold more ids than were added, and never fewer.
 */
import type { IdRange } from '../../api.ts'

export type { IdRange }

export const ALL_IDS: readonly IdRange[] = [
  ['00000000-0000-0000-0000-000000000000', 'ffffffff-ffff-ffff-ffff-ffffffffffff'],
]

const RANGES_MAX = 2048

export class IdRanges {
  #ranges: IdRange[] = []
  readonly #kept: number

  /** @param kept how many ranges are left whenever the set has grown to twice as many */
  constructor(ranges: readonly IdRange[] = [], kept: number = RANGES_MAX) {
    this.#kept = kept
    this.addAll(ranges)
  }

  add(id: string): void {
    this.addAll([[id, id]])
  }

  addAll(ranges: readonly IdRange[]): void {
    for (const range of ranges) {
      if (this.#ranges.push(range) >= 2 * this.#kept) this.#ranges = this.list(this.#kept)
    }
  }

  /** Ascending and without overlaps. */
  list(countMax: number = RANGES_MAX): IdRange[] {
    const sorted = this.#ranges.toSorted(([a], [b]) => (a < b ? -1 : Number(a > b)))
    const apart = joined(sorted, (before, i) => sorted[i][0] <= before[1])
    if (apart.length <= countMax) return apart
    const gaps = apart.slice(1).map(([first], i) => {
      return { at: i + 1, ms: timeOf(first) - timeOf(apart[i][1]) }
    })
    const closed = gaps.sort((a, b) => a.ms - b.ms).slice(0, apart.length - countMax)
    const places = new Set(closed.map(({ at }) => at))
    return joined(apart, (_, i) => places.has(i))
  }
}

/** @param joins whether the range at a place becomes a part of the one before */
function joined(
  sorted: readonly IdRange[],
  joins: (before: IdRange, i: number) => boolean,
): IdRange[] {
  const result: IdRange[] = []
  for (const [i, range] of sorted.entries()) {
    const before = result.at(-1)
    if (before === undefined || !joins(before, i)) result.push(range)
    else if (range[1] > before[1]) result[result.length - 1] = [before[0], range[1]]
  }
  return result
}

/** The first 48 bits: the milliseconds of a version 7 UUID. */
function timeOf(id: string): number {
  return Number.parseInt(id.slice(0, 8) + id.slice(9, 13), 16)
}
