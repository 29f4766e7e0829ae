/** A topic partition, and where one thread found its extents last. */
import { TP_BYTES } from '../../codec/keys.ts'
import type { Shape } from '../../codec/shape.ts'
import type { ExtentStart } from '../../codec/table/extent-starts.ts'
import { ExtentHints } from './extent-hints.ts'

/** A lookup asks a table of each level, and all of level 0. */
const TABLES_MAX = 16
/** The numbers that a place keeps about a table. */
const NUMBERS = 5

/** It is itself the hints for the newest memtable, which spares a lookup a load. */
export class ExtentsPlace extends ExtentHints {
  /** As in keys: topic UUID and partition, 20 bytes. Do not change it. */
  readonly tp: Uint8Array
  /** The number of the table that was asked last. */
  table = 0
  /** Its blocks that may have extents of the partition; none when first > last. */
  firstBlock = 0
  lastBlock = 0
  /** Whether these two are known to have no other rows; the blocks between them have none. */
  #ownsFirst = false
  #ownsLast = false
  /** Its ExtentStart of the partition; -1 and 0 when it has none. */
  firstPut = -1
  deletedBefore = 0
  /** The same numbers of the tables that were asked before, once there is a second one. */
  #tables: number[] | undefined

  constructor(tp: Uint8Array) {
    super()
    this.tp = tp
  }

  /** Changes to a table that recall() does not know. */
  setBlocks(table: number, firstBlock: number, lastBlock: number, start?: ExtentStart): void {
    if (this.table !== 0) this.#tables ??= this.#numbers()
    this.#changeTo(table)
    this.firstBlock = firstBlock
    this.lastBlock = lastBlock
    this.firstPut = start?.firstPut ?? -1
    this.deletedBefore = start?.deletedBefore ?? 0
    if (this.#tables?.length === NUMBERS * TABLES_MAX) this.#tables.splice(0, NUMBERS)
    this.#tables?.push(...this.#numbers())
  }

  #changeTo(table: number): void {
    this.table = table
    this.#ownsFirst = false
    this.#ownsLast = false
  }

  /** Whether one of the table's blocks is known to have only extents of the partition. */
  owns(block: number): boolean {
    return (
      (block > this.firstBlock || (block === this.firstBlock && this.#ownsFirst)) &&
      (block < this.lastBlock || (block === this.lastBlock && this.#ownsLast))
    )
  }

  noteOwned(block: number): void {
    if (block === this.firstBlock) this.#ownsFirst = true
    if (block === this.lastBlock) this.#ownsLast = true
  }

  #numbers(): number[] {
    return [this.table, this.firstBlock, this.lastBlock, this.firstPut, this.deletedBefore]
  }

  /** Changes to a table that was asked before. @returns false when its blocks are not known */
  recall(table: number): boolean {
    const tables = this.#tables
    if (tables === undefined) return false
    for (let at = tables.length - NUMBERS; at >= 0; at -= NUMBERS) {
      if (tables[at] !== table) continue
      this.#changeTo(table)
      this.firstBlock = tables[at + 1]
      this.lastBlock = tables[at + 2]
      this.firstPut = tables[at + 3]
      this.deletedBefore = tables[at + 4]
      return true
    }
    return false
  }

  /**
   * The first of these blocks whose separator is past the offset, or the last block.
   * @param offsets the offset in each separator of the table
   */
  blockFor(offset: number, offsets: Float64Array): number {
    let low = this.firstBlock
    let high = this.lastBlock
    while (low < high) {
      const middle = (low + high) >>> 1
      if (offsets[middle] > offset) high = middle
      else low = middle + 1
    }
    return low
  }
}

export const extentsPlace: Shape<ExtentsPlace> = {
  put: (out, place) => out.raw(place.tp),
  get: reader => new ExtentsPlace(reader.raw(TP_BYTES)),
}
