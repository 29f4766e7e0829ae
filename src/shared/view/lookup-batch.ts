/**
 * The lookups of one call, in all shards, with their state in typed arrays. They ask memtables
 * (memtable-lookup.ts) and then tables in short passes, a window of rows at a time. A pass loads
 * what the next one needs, so the processor waits for the cache misses of all rows at once.
 */

import { MetastoreError } from '../../codec/errors.ts'
import { foundExtent, foundInto } from '../../codec/found-extent.ts'
import {
  type LocatedExtent,
  type LocatedExtents,
  locateExtent,
  locateExtentInto,
} from '../../codec/located-extent.ts'
import { parseUuid, UUID_BYTES } from '../../codec/uuid.ts'
import type { ExtentsPlace } from '../memtable/extents-place.ts'
import type { Memtable } from '../memtable/memtable.ts'
import { FOUND, NOT_HERE, type Outcome, UNCLEAR } from '../tables/offset-lookup.ts'
import type { OpenTables } from './open-tables.ts'

/** The rows of one pass: the lines that they load stay in the L1 cache until the next pass. */
export const WINDOW = 64

const NO_WORDS = new Int32Array(0)

/** The columns of a row with an error. */
const NO_EXTENT: LocatedExtent = {
  objectId: '00000000-0000-0000-0000-000000000000',
  baseOffset: NaN,
  lastOffset: NaN,
  maxTimestamp: NaN,
  position: NaN,
  sizeBytes: NaN,
  footerPosition: NaN,
  objectSizeBytes: NaN,
}

type Columns = LocatedExtents & { readonly errors: Map<number, MetastoreError> }

/** One state of a shard. */
export interface BatchShard {
  /** Newest first, without empty ones. */
  readonly memtables: readonly Memtable[]
  readonly tables: OpenTables
  readonly sequence: number
}

export class LookupBatch<Shard extends BatchShard = BatchShard> {
  readonly capacity: number
  /** By row. */
  readonly places: ExtentsPlace[]
  readonly offsets: Float64Array
  readonly shardOf: Int32Array
  readonly outcomes: Uint8Array
  /** See offset-lookup.ts. */
  readonly deletedAt: Float64Array
  /** By number; only those that the rows name. */
  readonly shards: Shard[] = []
  /** The rows of the window that go on to the next source. */
  readonly open: Int32Array = new Int32Array(WINDOW)
  openCount = 0
  /** The answers go into one of these two. */
  #objects: unknown[] | undefined = undefined
  #columns: Columns | undefined = undefined
  #idWords: Int32Array = NO_WORDS

  constructor(capacity: number) {
    this.capacity = capacity
    this.places = new Array(capacity)
    this.offsets = new Float64Array(capacity)
    this.shardOf = new Int32Array(capacity)
    this.outcomes = new Uint8Array(capacity)
    this.deletedAt = new Float64Array(capacity)
  }

  set(row: number, shard: number, place: ExtentsPlace, offset: number): void {
    this.places[row] = place
    this.offsets[row] = offset
    this.shardOf[row] = shard
    this.outcomes[row] = NOT_HERE
    this.deletedAt[row] = -1
  }

  answerAs(objects: (LocatedExtent | unknown)[]): void {
    this.#objects = objects
  }

  /** @param idWords the memory of the columns' ids */
  answerInto(columns: Columns, idWords: Int32Array): void {
    this.#columns = columns
    this.#idWords = idWords
  }

  /** Answers a row after the passes, in place of any earlier answer. Does nothing after end(). */
  answer(row: number, answer: LocatedExtent | MetastoreError): void {
    if (this.#objects !== undefined) this.#objects[row] = answer
    const columns = this.#columns
    if (columns === undefined) return
    const isError = answer instanceof MetastoreError
    if (isError) columns.errors.set(row, answer)
    else columns.errors.delete(row)
    const extent = isError ? NO_EXTENT : answer
    parseUuid(extent.objectId, columns.objectIds, row * UUID_BYTES)
    columns.baseOffsets[row] = extent.baseOffset
    columns.lastOffsets[row] = extent.lastOffset
    columns.maxTimestamps[row] = extent.maxTimestamp
    columns.positions[row] = extent.position
    columns.sizesBytes[row] = extent.sizeBytes
    columns.footerPositions[row] = extent.footerPosition
    columns.objectSizesBytes[row] = extent.objectSizeBytes
  }

  /** Lets go of the caller's answers. */
  end(): void {
    this.#objects = undefined
    this.#columns = undefined
    this.#idWords = NO_WORDS
  }

  /** A memtable has this extent, which holds the row's offset. Answers if it is FOUND. */
  meetHolder(row: number, baseOffset: number, view: DataView, valueStart: number): Outcome {
    if (baseOffset <= this.deletedAt[row]) return UNCLEAR
    const objects = this.#objects
    if (objects !== undefined) objects[row] = locateExtent(view, valueStart, baseOffset)
    else {
      const columns = this.#columns as LocatedExtents
      columns.baseOffsets[row] = baseOffset
      locateExtentInto(view, valueStart, columns, this.#idWords, row)
    }
    this.outcomes[row] = FOUND
    return FOUND
  }

  /** The row's result is the extent that was just found in a table (found-extent.ts). */
  takeFound(row: number): void {
    if (this.#objects !== undefined) this.#objects[row] = foundExtent()
    else if (this.#columns !== undefined) foundInto(this.#columns, this.#idWords, row)
    this.outcomes[row] = FOUND
  }

  /** As takeFound(), after the passes, which may have given the row an error. */
  answerFound(row: number): void {
    this.#columns?.errors.delete(row)
    this.takeFound(row)
  }

  /** A source's last row at or before the row's offset does not hold it. */
  passRow(row: number, baseOffset: number): Outcome {
    if (baseOffset > this.deletedAt[row]) this.deletedAt[row] = baseOffset
    return NOT_HERE
  }
}
