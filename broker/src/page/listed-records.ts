/**
 * Finds the newest records of a topic, or those from an offset or a time on. Each cursor moves from
 * its partition's end to its start, or from the given start to the end.
 */
import type { Extent } from 'waymark'
import { mapConcurrent } from 'waymark/internal'
import { IN_SLICES } from '../base/in-slices.ts'
import {
  type Cursor,
  type FoundRecord,
  type RecordReads,
  type RecordSearch,
  withNewestExtent,
} from './record-reads.ts'

/** Each partition begins at its first record that fits both fields. */
export interface RecordStart {
  readonly offset: number
  /** Milliseconds since 1970. */
  readonly time: number | undefined
}

export interface RecordList {
  /** In the direction of the cursors: of one partition by offset, of several by time. */
  readonly records: FoundRecord[]
  /** Without a start: the `before` of one partition's next older records; null: there are none. */
  readonly older?: number | null
  /** With a start: the `offset` of one partition's next newer records; null: there are none. */
  readonly newer?: number | null
  /** Sentences about records that are left out. */
  readonly problems: string[]
}

export class ListedRecords {
  readonly #reads: RecordReads
  readonly #search: RecordSearch
  readonly #start: RecordStart | undefined
  /** With the time of the last record that each has found. */
  readonly #cursors = new Map<Cursor, number>()
  #records: FoundRecord[] = []

  /** @param start absent: the newest records */
  constructor(reads: RecordReads, search: RecordSearch, start?: RecordStart) {
    this.#reads = reads
    this.#search = search
    this.#start = start
  }

  /** @throws MetastoreError when the extents cannot be looked up */
  async find(): Promise<RecordList> {
    const { partitions } = this.#search
    const reads = this.#reads
    await mapConcurrent(partitions, { ...IN_SLICES, isOver: reads.mustStop }, partition =>
      this.#begin(partition),
    )
    for (let next = this.#next(); next?.extent && !reads.mustStop(); next = this.#next()) {
      await this.#read(next, next.extent)
      await reads.lookUp(next)
    }
    const [only] = partitions.length === 1 ? this.#cursors.keys() : []
    const left = only !== undefined && only.from < only.before ? only : undefined
    const next = this.#start ? { newer: left?.from ?? null } : { older: left?.before ?? null }
    return { records: this.#records, ...next, problems: reads.problems }
  }

  async #begin(partition: number): Promise<void> {
    const cursor = await this.#reads.cursorOf(partition, this.#start !== undefined)
    if (cursor === undefined) return
    const { offset = 0, time } = this.#start ?? {}
    cursor.since = time
    await this.#reads.skipTo(cursor, offset, time)
    this.#cursors.set(cursor, Number.NEGATIVE_INFINITY)
    await this.#reads.lookUp(cursor)
  }

  /** undefined: no extent can have a record for the result. */
  #next(): Cursor | undefined {
    const last = this.#records[this.#search.limit - 1]?.timestamp
    if (this.#start === undefined) return withNewestExtent(this.#cursors.keys(), last)
    return this.#withOldestExtent(last)
  }

  /**
   * undefined: all have passed the result's last time. An extent tells only its greatest time, so
   * at least one of each partition is read.
   */
  #withOldestExtent(last = Number.POSITIVE_INFINITY): Cursor | undefined {
    let next: Cursor | undefined
    let oldest = Number.POSITIVE_INFINITY
    for (const [cursor, reached] of this.#cursors) {
      if (cursor.extent === undefined || reached >= last) continue
      if (cursor.extent.maxTimestamp >= oldest) continue
      next = cursor
      oldest = cursor.extent.maxTimestamp
    }
    return next
  }

  async #read(cursor: Cursor, extent: Extent): Promise<void> {
    const sign = cursor.isForward ? 1 : -1
    for (const [batch, transaction] of await this.#reads.batches(cursor, extent)) {
      const opened = await this.#reads.open(cursor, batch)
      const records = opened.map(record => ({ ...record, transaction }))
      const last = records.at(-1)
      cursor.count -= records.length
      const stop = cursor.count === 0 ? last?.offset : undefined
      if (cursor.isForward) cursor.from = (stop ?? batch.lastOffset) + 1
      else cursor.before = stop ?? batch.baseOffset
      if (last !== undefined) {
        cursor.since = undefined
        this.#cursors.set(cursor, last.timestamp)
      }
      const all = [...this.#records, ...records]
      // The sort is stable, so records of one time keep the order of their partition.
      if (this.#search.partitions.length > 1) all.sort((a, b) => sign * (a.timestamp - b.timestamp))
      this.#records = all.slice(0, this.#search.limit)
      if (cursor.count === 0 || this.#reads.mustStop()) return
    }
    if (cursor.isForward) cursor.from = extent.lastOffset + 1
    else cursor.before = extent.baseOffset
  }
}
