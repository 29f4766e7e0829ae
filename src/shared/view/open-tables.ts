/**
 * The tables of one manifest, for reads. Tables of level 0 may overlap. Those of a deeper level are
 * disjoint, so at most one of them has a key. Immutable.
 */
import type { TableDescription } from '../../codec/bucket/manifest.ts'
import { compareBytes } from '../../codec/bytes.ts'
import type { RecordsPlace } from '../memtable/records-place.ts'
import { type ColdRead, misses } from '../tables/cold-read.ts'
import type { TableHandle } from '../tables/table-handle.ts'

/** A table, or a level in which several tables have keys with a prefix. */
export type TableSource = TableHandle | readonly TableHandle[]

/** More tables take too long to sort for a scan. */
const JOINED_MAX = 16

let lastNumber = 0

export class OpenTables {
  static readonly EMPTY: OpenTables = new OpenTables([], [], 0)
  /** Unique on this thread; from 1 on. */
  readonly number: number = ++lastNumber
  /** Newest first. */
  readonly level0: readonly TableHandle[]
  /** From level 1 on, each in key order; levels without tables are left out. */
  readonly levels: readonly (readonly TableHandle[])[]
  /** Both, newest first: each table of level 0 is a run of its own. */
  readonly runs: readonly (readonly TableHandle[])[]
  /** The tables of all runs, in that order. */
  readonly all: readonly TableHandle[]
  /** That of the manifest: all later rows are in memtables. */
  readonly lastSequence: number
  /** The last answer of sourcesOfRecords(): a scan asks for the same place page after page. */
  #last: { place: RecordsPlace; sources: readonly TableSource[] } | undefined

  private constructor(
    level0: readonly TableHandle[],
    levels: readonly (readonly TableHandle[])[],
    lastSequence: number,
  ) {
    this.lastSequence = lastSequence
    this.level0 = level0
    this.levels = levels
    this.runs = [...level0.map(table => [table]), ...levels]
    this.all = this.runs.flat()
  }

  /** @param tables in the manifest's order: by level, level 0 newest first, the others by key */
  static of(
    tables: readonly TableDescription[],
    handleOf: (table: TableDescription) => TableHandle,
    lastSequence: number,
  ): OpenTables {
    const byLevel: TableHandle[][] = []
    for (const table of tables) {
      byLevel[table.level] ??= []
      byLevel[table.level].push(handleOf(table))
    }
    const [level0 = [], ...deeper] = byLevel
    return new OpenTables(
      level0,
      deeper.filter(level => level !== undefined),
      lastSequence,
    )
  }

  /** Where keys with `prefix` may be, newest first. @throws ColdRead */
  sourcesWith(prefix: Uint8Array): readonly TableSource[] {
    const sources: TableSource[] = []
    let cold: ColdRead | undefined
    for (const run of this.runs) {
      const first = run.length === 1 ? 0 : findTable(run, prefix)
      try {
        if (first + 1 < run.length && !run[first + 1].isPast(prefix)) sources.push(run)
        else if (first < run.length && run[first].mayHoldPrefix(prefix)) sources.push(run[first])
      } catch (error) {
        cold = misses.note(error, cold)
      }
    }
    if (cold !== undefined) throw cold
    return sources
  }

  /** As sourcesWith(), for the records of a place. */
  sourcesOfRecords(place: RecordsPlace): readonly TableSource[] {
    // EMPTY lives for ever, and would keep the place.
    if (this.runs.length === 0) return this.runs
    if (this.#last?.place !== place) {
      this.#last = { place, sources: joined(this.sourcesWith(place.bytes)) }
    }
    return this.#last.sources
  }
}

/**
 * Tables that do not overlap need no merge, whatever their levels: they are read as one level, of
 * which a seek opens one table. Keys that are written in order, and compact(), leave such tables.
 */
function joined(sources: readonly TableSource[]): readonly TableSource[] {
  if (sources.length < 2) return sources
  let count = 0
  for (const source of sources) count += Array.isArray(source) ? source.length : 1
  if (count > JOINED_MAX) return sources
  const tables = sources.flat()
  tables.sort((a, b) => compareBytes(a.description.smallestKey, b.description.smallestKey))
  const isAfter = (table: TableHandle, i: number): boolean =>
    i === 0 ||
    compareBytes(tables[i - 1].description.greatestKey, table.description.smallestKey) < 0
  return tables.every(isAfter) ? [tables] : sources
}

/** The first table of a level whose greatest key is at or after `key`; its length when none is. */
export function findTable(level: readonly TableHandle[], key: Uint8Array): number {
  let low = 0
  let high = level.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareBytes(level[middle].description.greatestKey, key) < 0) low = middle + 1
    else high = middle
  }
  return low
}
