/**
 * The last extent that was appended to a partition since its row was written, without a look at
 * every source. Appends have growing offsets and sequences. So once one is found, only tables with
 * that sequence or a later one can have a later extent: the old levels stay unread.
 */
import { compareBytes } from '../../codec/bytes.ts'
import type { RowCursor } from '../memtable/row-cursor.ts'
import { rowVisits } from '../memtable/row-visits.ts'
import { type ColdRead, misses } from '../tables/cold-read.ts'
import type { TableHandle } from '../tables/table-handle.ts'
import { findTable } from './open-tables.ts'

/** The rows are those of a partition that was removed and made again: only a merge can tell. */
export const NEEDS_MERGE: unique symbol = Symbol('needs a merge')

export interface AppendSearch {
  /** The partition's extents. */
  readonly prefix: Uint8Array
  /** The keys of appends are [lower, upper). */
  readonly lower: Uint8Array
  readonly upper: Uint8Array
  /** The sequence of the partition's row: no append is older. */
  readonly sequence: number
}

export class LastAppend {
  /** A cursor that stands on the last append so far; undefined: there is none. */
  found: RowCursor | undefined | typeof NEEDS_MERGE
  readonly #search: AppendSearch
  #sequence: number

  constructor(search: AppendSearch) {
    this.#search = search
    this.#sequence = search.sequence
  }

  /** @returns whether the source has a row in the range of appends */
  ask(source: RowCursor): boolean {
    const { lower, upper } = this.#search
    source.seekBefore(upper)
    if (!source.valid || compareBytes(source.key(), lower) < 0) return false
    rowVisits.add()
    const { found } = this
    if (found === NEEDS_MERGE) return true
    if (found !== undefined && compareBytes(source.key(), found.key()) <= 0) return true
    if (source.isDelete() || source.sequence < this.#sequence) this.found = NEEDS_MERGE
    else {
      this.found = source
      this.#sequence = source.sequence
    }
    return true
  }

  /** @param runs newest first @throws ColdRead */
  askTables(
    runs: readonly (readonly TableHandle[])[],
    borrow: (table: TableHandle) => RowCursor,
  ): void {
    let cold: ColdRead | undefined
    for (const run of runs) {
      try {
        this.#askRun(run, borrow)
      } catch (error) {
        cold = misses.note(error, cold)
        // A table that is open, and lacks a block, has the partition: mostly with the answer.
        if ((error as ColdRead).block >= 0) break
      }
    }
    if (cold !== undefined) throw cold
  }

  #askRun(run: readonly TableHandle[], borrow: (table: TableHandle) => RowCursor): void {
    const { prefix, lower, upper } = this.#search
    for (let at = Math.min(findTable(run, upper), run.length - 1); at >= 0; at--) {
      const table = run[at]
      if (compareBytes(table.description.greatestKey, lower) < 0) return
      const mayHave = table.mayHaveChanged(prefix, this.#sequence) && table.mayHoldPrefix(prefix)
      if (mayHave && this.ask(borrow(table))) return
    }
  }
}
