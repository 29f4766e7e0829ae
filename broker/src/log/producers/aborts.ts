/**
 * Finds the aborted transactions in a range of a partition's offsets.
 *
 * Invariant: upkeep deletes the row of an abort only when its batches are gone. So a reader takes
 * the aborts first, and looks the batches up afterwards.
 */
import { type Abort, AbortedRange } from './aborted-range.ts'
import type { ReadableRows } from './local-rows.ts'
import { ABORT_KEYS, abortKey, decodeAbort } from './transaction-rows.ts'

/** A range ends after so many aborts. It also has those that overlap its end. */
const RANGE_ABORTS_MAX = 1000
/** So many settled aborts stay in memory, for the consumers at the end of the log. */
const RECENT_MAX = 16
const LOCAL = { consistency: 'stale' } as const

/**
 * Reads the rows of aborts, as this node has them.
 * @param end at most the last stable offset
 * @param abortsMax the range ends before `end` if it would have more
 * @throws MetastoreError
 */
export async function readAborts(
  rows: ReadableRows,
  from: number,
  end: number,
  abortsMax: number = Number.POSITIVE_INFINITY,
): Promise<AbortedRange> {
  const aborts: Abort[] = []
  let bound = end
  for await (const row of rows.scan({ gte: abortKey(from), lt: ABORT_KEYS.lt }, LOCAL)) {
    const abort = decodeAbort(row)
    if (abort.firstOffset < bound && aborts.push(abort) === abortsMax) {
      bound = Math.min(bound, abort.markerOffset + 1)
    }
    if (abort.stableOffset >= bound) break
  }
  return new AbortedRange(from, bound, aborts)
}

/** The aborts of a log that consumers read. */
export class Aborts {
  readonly #rows: () => ReadableRows
  /** All aborts with a marker from #recentFrom on. The rows lack those that are not settled. */
  readonly #recent: Abort[] = []
  #recentFrom: number
  /** The next fetch of a consumer usually lies in the range of its last one. */
  #lastRead: WeakRef<AbortedRange> | undefined

  /** @param lastAbort the last marker offset that the rows have */
  constructor(rows: () => ReadableRows, lastAbort: number) {
    this.#rows = rows
    this.#recentFrom = lastAbort + 1
  }

  onCommitted(abort: Abort): void {
    this.#recent.push(abort)
  }

  /** The rows have all aborts with markers below `settled`. */
  onSettled(settled: number): void {
    const recent = this.#recent
    let count = 0
    while (recent.length - count > RECENT_MAX && recent[count].markerOffset < settled) count++
    if (count > 0) this.onStored(recent.splice(0, count)[count - 1].markerOffset)
  }

  /** Only the rows have the abort with this marker. */
  onStored(markerOffset: number): void {
    this.#recentFrom = Math.max(this.#recentFrom, markerOffset + 1)
  }

  /**
   * A range that has `offset`, and ends at `stable` or earlier.
   * @param stable the log's last stable offset, which is above `offset`
   * @returns a promise only if rows have to be read @throws MetastoreError
   */
  from(offset: number, stable: number): AbortedRange | Promise<AbortedRange> {
    const last = offset < this.#recentFrom ? this.#lastRead?.deref() : undefined
    if (last !== undefined && last.from <= offset && offset < last.end) return last
    const recent = this.#recent.filter(({ markerOffset }) => markerOffset >= offset)
    if (offset >= this.#recentFrom) return new AbortedRange(offset, stable, recent)
    return this.#read(offset, stable, recent)
  }

  async #read(offset: number, stable: number, recent: readonly Abort[]): Promise<AbortedRange> {
    const { aborts, end } = await readAborts(this.#rows(), offset, stable, RANGE_ABORTS_MAX)
    const recentFrom = recent.at(0)?.markerOffset ?? Number.POSITIVE_INFINITY
    const older = aborts.filter(({ markerOffset }) => markerOffset < recentFrom)
    const range = new AbortedRange(offset, end, [...older, ...recent])
    this.#lastRead = new WeakRef(range)
    return range
  }
}
