/**
 * The rows of a range, for the iterators of abstract-level.
 *
 * Invariants
 *  1. All rows are of one snapshot, which the constructor takes.
 *  2. A failed read leaves no rows behind: the next call reads again from the same row on.
 */
import { AbstractSnapshot } from 'abstract-level'
import type { TopicPartition } from '../../api.ts'
import type { RecordPage } from '../../shared/reads/record-reads.ts'
import { unlessAborted } from '../../shared/unless-aborted.ts'
import { nextRow, type RecordScan } from '../api/record-scan.ts'
import type { RecordSnapshot } from '../api/record-snapshot.ts'
import type { RecordStore } from '../api/record-store.ts'
import { boundOf, isInRange, type LevelRange, limitOf, scanOfRange } from './level-range.ts'

/** Each page has twice as many rows as the one before, up to PAGE_ROWS_MAX. */
const FIRST_PAGE_ROWS = 16
const PAGE_ROWS_MAX = 1000

/** The result of db.snapshot(). */
export class LevelSnapshot extends AbstractSnapshot {
  readonly records: RecordSnapshot

  /** @param options from abstract-level; they have the database that closes the snapshot */
  constructor(options: object, records: RecordSnapshot) {
    // The constructor of AbstractSnapshot takes options, but its type does not say so.
    super(...([options] as unknown as []))
    this.records = records
  }

  async _close(): Promise<void> {
    this.records.release()
  }
}

export interface LevelRowsOptions extends LevelRange {
  keys?: boolean
  values?: boolean
  snapshot?: LevelSnapshot
  signal?: AbortSignal
}

export class LevelRows<T> {
  readonly #records: RecordStore
  readonly #place: TopicPartition
  readonly #range: RecordScan
  readonly #snapshot: RecordSnapshot
  /** close() releases it. */
  readonly #isOwnSnapshot: boolean
  readonly #signal: AbortSignal | undefined
  readonly #item: (page: RecordPage) => T
  /** Rows until the limit of the range. */
  #left: number
  /** The range that is left when the rows of `#page` are taken. */
  #rest: RecordScan
  #page: RecordPage | undefined
  #isEnd = false
  #pageRows = FIRST_PAGE_ROWS

  /** @param item makes the iterator's item from the current row of a page */
  constructor(
    records: RecordStore,
    place: TopicPartition,
    options: LevelRowsOptions,
    item: (page: RecordPage) => T,
  ) {
    this.#records = records
    this.#place = place
    this.#range = scanOfRange(options, options.values !== false)
    this.#rest = { ...this.#range }
    this.#isOwnSnapshot = options.snapshot == null
    this.#snapshot = options.snapshot?.records ?? records.snapshot(place)
    this.#signal = options.signal ?? undefined
    this.#left = limitOf(options)
    this.#item = item
  }

  /** The next item, without a promise if memory has it; undefined at the end. */
  next(): T | undefined | Promise<T | undefined> {
    const fetching = this.#fill(1)
    return fetching === undefined ? this.#take() : fetching.then(() => this.#take())
  }

  /** At most `size` items; none at the end. */
  nextMany(size: number): T[] | Promise<T[]> {
    const fetching = this.#fill(size)
    return fetching === undefined ? this.#takeMany(size) : fetching.then(() => this.#takeMany(size))
  }

  /** Goes to the first row at or past `target`; to the end if `target` is outside the range. */
  seek(target: Uint8Array): void {
    this.#page = undefined
    // Most seeks want one row.
    this.#pageRows = 1
    this.#rest = { ...this.#range }
    this.#isEnd = !isInRange(target, this.#range)
    if (this.#range.reverse) this.#rest.upper = boundOf('upper', target, true)
    else this.#rest.lower = boundOf('lower', target, true)
  }

  close(): void {
    this.#page = undefined
    this.#isEnd = true
    if (this.#isOwnSnapshot) this.#snapshot.release()
  }

  #take(): T | undefined {
    const page = this.#page
    if (page === undefined || !nextRow(page, this.#rest, this.#left)) return undefined
    this.#left--
    return this.#item(page)
  }

  #takeMany(size: number): T[] {
    const page = this.#page
    const items: T[] = []
    if (page === undefined) return items
    while (items.length < size && nextRow(page, this.#rest, this.#left)) {
      this.#left--
      items.push(this.#item(page))
    }
    return items
  }

  /** Reads the next page if no row is left. @returns a promise when that has to wait */
  #fill(size: number): Promise<void> | undefined {
    if (this.#page?.hasNext === true) return undefined
    if (this.#page?.isEnd === true) this.#isEnd = true
    this.#page = undefined
    if (this.#isEnd || this.#left <= 0) return undefined
    const limit = Math.min(this.#left, Math.max(size, this.#pageRows), PAGE_ROWS_MAX)
    this.#pageRows = Math.min(Math.max(this.#pageRows * 2, FIRST_PAGE_ROWS), PAGE_ROWS_MAX)
    // abstract-level expects that an abort right after the call still ends it.
    if (this.#signal !== undefined) return this.#fetch(limit)
    this.#page = this.#records.pageInMemory(this.#place, this.#rest, limit, this.#snapshot)
    return this.#page === undefined ? this.#fetch(limit) : undefined
  }

  async #fetch(limit: number): Promise<void> {
    const options = { snapshot: this.#snapshot }
    const fetching = this.#records.page(this.#place, this.#rest, limit, options)
    this.#page = await (this.#signal === undefined ? fetching : abortable(fetching, this.#signal))
  }
}

/** The result of `work`, or LEVEL_ABORTED as soon as the signal aborts; `work` goes on alone. */
function abortable<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return unlessAborted(work, signal).finally(() => {
    if (signal.aborted) throw abortError(signal)
  })
}

/** The same error as abstract-level's own. */
function abortError({ reason }: AbortSignal): Error {
  const error = new Error('Operation has been aborted', { cause: reason })
  return Object.assign(error, { name: 'AbortError', code: 'LEVEL_ABORTED' })
}
