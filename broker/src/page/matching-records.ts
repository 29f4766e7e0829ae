/**
 * One step of a search for records by key or text. It reads from the newest records to the oldest,
 * until it has enough matches or reaches the limits of a request (record-reads.ts).
 *
 * Invariants
 *  1. The broker keeps nothing between two steps. The result's `next` has each partition's
 *     position, and the next request passes it as `resume`.
 *  2. The steps together find each matching record once. Only offsets that `problems` names are
 *     skipped, and so are records that were written after the search reached their partition.
 *  3. `next` fits into a URL. So a wide topic is searched in groups of partitions, one by one.
 */
import type { Extent } from 'waymark'
import { mapConcurrent } from 'waymark/internal'
import { IN_SLICES, Pace } from '../base/in-slices.ts'
import type { RecordFilter } from '../log/read/record-filter.ts'
import { Refusal } from './query.ts'
import { sum } from './reads.ts'
import {
  type Cursor,
  type FoundRecord,
  type RecordReads,
  type RecordSearch,
  withNewestExtent,
} from './record-reads.ts'

export const GROUP_PARTITIONS = 256
const RADIX = 36
/** A lookup counts as so many items of a walk. */
const LOOKUP_ITEMS = 16

export interface Matching extends RecordFilter {
  /** Only records with this offset or a higher one. */
  readonly offset: number
  /** The `next` of the step before. */
  readonly resume: string | undefined
}

export interface MatchingStep {
  /** The newest first: of one partition by offset, of several by time. */
  readonly records: FoundRecord[]
  /** The offsets that this step has passed. */
  readonly searched: number
  /** The offsets that remain; null: the step ended before it had counted them. */
  readonly left: number | null
  /** null: the search is complete. */
  readonly next: string | null
  /** Sentences about records that are left out. */
  readonly problems: string[]
}

/** A place in the search: a group, and the `before` of each of its partitions that has begun. */
interface Position {
  readonly group: number
  readonly befores: readonly number[]
}

export class MatchingRecords {
  readonly #reads: RecordReads
  readonly #search: RecordSearch
  readonly #matching: Matching
  readonly #start: Position
  /** By the index in the search's partitions. One without records has no cursor. */
  readonly #cursors: (Cursor | undefined)[] = []
  readonly #records: FoundRecord[] = []

  /** @throws Refusal for a `resume` that no step of such a search has made */
  constructor(reads: RecordReads, search: RecordSearch, matching: Matching) {
    this.#reads = reads
    this.#search = search
    this.#matching = matching
    this.#start = positionOf(matching.resume ?? '0', search.partitions.length)
  }

  /** @throws MetastoreError when the extents cannot be looked up */
  async find(): Promise<MatchingStep> {
    const { partitions } = this.#search
    const reads = this.#reads
    const indexes = [...partitions.keys()].slice(this.#start.group * GROUP_PARTITIONS)
    await mapConcurrent(indexes, { ...IN_SLICES, isOver: reads.mustStop }, i => this.#begin(i))
    if (reads.mustStop()) {
      return { records: [], searched: 0, left: null, next: textOf(this.#start), problems: [] }
    }
    const before = this.#left()
    let group = this.#start.group
    const groups = Math.ceil(partitions.length / GROUP_PARTITIONS)
    try {
      while (group < groups && (await this.#searchAll(this.#cursorsOf(group)))) group++
    } finally {
      reads.ahead.close()
    }
    const left = this.#left()
    const befores = this.#cursorsOf(group).map(cursor => cursor?.before ?? 0)
    // The sort is stable, so records of one time keep the order of their partition.
    if (partitions.length > 1) this.#records.sort((a, b) => b.timestamp - a.timestamp)
    return {
      records: this.#records,
      searched: before - left,
      left,
      next: left === 0 ? null : textOf({ group, befores }),
      problems: reads.leftOut,
    }
  }

  async #begin(index: number): Promise<void> {
    const { group, befores } = this.#start
    const { offset, key, text, since } = this.#matching
    const resumed = befores.at(index - group * GROUP_PARTITIONS)
    const cursor = await this.#reads.cursorOf(this.#search.partitions[index], false, resumed)
    if (cursor === undefined) return
    cursor.filter = { key, text, since }
    await this.#reads.skipTo(cursor, offset, since)
    this.#cursors[index] = cursor
  }

  #cursorsOf(group: number): (Cursor | undefined)[] {
    const first = group * GROUP_PARTITIONS
    const length = Math.min(GROUP_PARTITIONS, this.#search.partitions.length - first)
    return Array.from({ length }, (_, i) => this.#cursors[first + i])
  }

  #left(): number {
    return sum(this.#cursors, cursor => (cursor ? Math.max(0, cursor.before - cursor.from) : 0))
  }

  get #isStepOver(): boolean {
    const reads = this.#reads
    const isFull = this.#records.length === this.#search.limit
    return isFull || reads.failure !== undefined || reads.mustStop()
  }

  /** Always reads the newest extent of the group. @returns false if the step ended before */
  async #searchAll(group: readonly (Cursor | undefined)[]): Promise<boolean> {
    const cursors = group.filter(cursor => cursor !== undefined)
    await mapConcurrent(cursors, IN_SLICES, cursor => this.#reads.lookUp(cursor))
    for (;;) {
      const cursor = withNewestExtent(cursors)
      if (cursor?.extent === undefined) return true
      if (this.#isStepOver) return false
      const { ahead } = this.#reads
      if (ahead.lacks(cursor.extent)) await ahead.begin(this.#coming(cursors))
      await this.#read(cursor, cursor.extent)
      if (this.#reads.failure !== undefined) return false
      await this.#reads.lookUp(cursor)
    }
  }

  /** The extents that the search will read, in that order. */
  async *#coming(cursors: readonly Cursor[]): AsyncGenerator<Extent> {
    const copies = cursors.map(cursor => ({ ...cursor }))
    const pace = new Pace()
    for (let next = withNewestExtent(copies); next?.extent; next = withNewestExtent(copies)) {
      yield next.extent
      next.before = next.extent.baseOffset
      await pace.after(LOOKUP_ITEMS)
      if (this.#reads.mustStop()) return
      await this.#reads.lookUp(next)
    }
  }

  async #read(cursor: Cursor, extent: Extent): Promise<void> {
    const reads = this.#reads
    const batches = await reads.batches(cursor, extent)
    // The next step tries the extent again, unless that cannot help.
    if (reads.failure?.retryable) return
    for (const [batch, transaction] of batches) {
      const count = this.#search.limit - this.#records.length
      const found = await reads.open({ ...cursor, count }, batch)
      this.#records.push(...found.map(record => ({ ...record, transaction })))
      cursor.before = found.length === count ? found[count - 1].offset : batch.baseOffset
      if (this.#isStepOver) return
    }
    cursor.before = extent.baseOffset
  }
}

function textOf({ group, befores }: Position): string {
  return [group, ...befores].map(number => number.toString(RADIX)).join('.')
}

function positionOf(text: string, partitionCount: number): Position {
  const parts = text.split('.').map(part => (/^[0-9a-z]+$/.test(part) ? part : ''))
  const [group, ...befores] = parts.map(part => Number.parseInt(part, RADIX))
  const room = Math.min(GROUP_PARTITIONS, partitionCount - group * GROUP_PARTITIONS)
  if (room > 0 && befores.length <= room && befores.every(Number.isSafeInteger)) {
    return { group, befores }
  }
  throw new Refusal(400, 'resume must be the field next of a response to the same search')
}
