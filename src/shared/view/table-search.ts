/**
 * Looks for the extent that holds an offset in a shard's tables, by the rules of offset-lookup.ts:
 * in any table, whole or paged, with blocks from any source. On its way it completes the
 * partition's trail (extent-trail.ts), so that later lookups can go straight to their rows
 * (direct-lookups.ts).
 *
 * After a miss in a table that may well not have the extent, a worker asks the older ones too, so
 * that their blocks are fetched side by side.
 */

import { compareBytes } from '../../codec/bytes.ts'
import { BASE_OFFSET, found, foundExtent, NEEDS_CURSOR, PASSED } from '../../codec/found-extent.ts'
import { KeyBuilder } from '../../codec/keys.ts'
import type { LocatedExtent } from '../../codec/located-extent.ts'
import { type BlockBytes, BlockCursor, rowNear } from '../../codec/table/block-cursor.ts'
import {
  baseOffsetOf,
  findInRow,
  isOfPartition,
  openPack,
  rowAtOrBefore,
  rowCountOf,
  shapeOf,
} from '../../codec/table/extent-block.ts'
import type { PackCursor } from '../../codec/table/pack-cursor.ts'
import type { ExtentsPlace } from '../memtable/extents-place.ts'
import { type ColdRead, misses } from '../tables/cold-read.ts'
import { FOUND, NOT_HERE, type Outcome, UNCLEAR } from '../tables/offset-lookup.ts'
import type { TableHandle } from '../tables/table-handle.ts'
import type { TableMemory } from '../tables/table-memory.ts'
import {
  blockFor,
  END_ROW,
  FIRST_PUT,
  FIRST_ROW,
  FIRST_STOP,
  HIGH_BLOCK,
  knowsBlocks,
  LOW_BLOCK,
  lastDeletePassed,
  learnBlocks,
  learnRows,
  NEXT_RUN,
  stopFor,
  TABLE,
  type Trail,
  trailOf,
  UNKNOWN,
} from './extent-trail.ts'
import type { OpenTables } from './open-tables.ts'

/** Scratch; lookups never nest. */
const keys = new KeyBuilder()
const cursor = new BlockCursor()

/** One lookup. */
export class TableSearch {
  readonly #tables: OpenTables
  readonly #tp: Uint8Array
  readonly #trail: Trail
  readonly #offset: number
  readonly #sequence: number
  #deletedAt: number
  #stop: number = FIRST_STOP
  /** Whether the table has extents at or before the offset: then it mostly has the answer. */
  #isLikely = false
  /** The result of #findRows(). */
  #first = 0
  #end = 0
  /** Where the extent was FOUND. */
  #block: BlockBytes | undefined = undefined
  #row = 0

  /** @param deletedAt what the memtables have told */
  constructor(
    tables: OpenTables,
    place: ExtentsPlace,
    offset: number,
    sequence: number,
    deletedAt: number,
  ) {
    this.#tables = tables
    this.#tp = place.tp
    this.#trail = trailOf(place, tables)
    this.#offset = offset
    this.#sequence = sequence
    this.#deletedAt = deletedAt
  }

  /** An extent that is FOUND is in `found` (found-extent.ts). @throws ColdRead; CORRUPTION */
  run(): Outcome {
    const trail = this.#trail
    let cold: ColdRead | undefined
    let outcome: Outcome = NOT_HERE
    for (let stop = FIRST_STOP; outcome === NOT_HERE; ) {
      stop = stopFor(trail, stop, this.#offset)
      if (stop === trail.length) break
      this.#stop = stop
      this.#isLikely = false
      try {
        const table = this.#tables.all[trail[stop + TABLE]]
        const memory = table.open()
        if (!knowsBlocks(trail, stop, memory)) {
          learnBlocks(trail, stop, this.#tp, memory)
          continue
        }
        outcome = this.#ask(table, memory)
      } catch (error) {
        cold = misses.note(error, cold)
        if (this.#isLikely) break
      }
      stop = trail[stop + NEXT_RUN]
    }
    if (cold !== undefined) throw cold
    return outcome
  }

  /** Asks a table for its last row at or before the offset. */
  #ask(table: TableHandle, memory: TableMemory): Outcome {
    const offset = this.#offset
    for (let number = this.#blockIn(table, memory); ; number--) {
      const block = table.block(memory, number)
      const { start } = block
      const shape = shapeOf(block)
      this.#findRows(table, number, block, shape)
      const first = this.#first
      const last = this.#end - 1
      const least =
        first > last ? Number.POSITIVE_INFINITY : baseOffsetOf(block, start, shape, first)
      if (least <= offset) {
        const guess =
          first + rowNear(least, baseOffsetOf(block, start, shape, last), last - first, offset)
        const row = rowAtOrBefore(block, start, shape, first, last + 1, guess, offset)
        const base = baseOffsetOf(block, start, shape, row)
        const isNewest =
          row > first
            ? baseOffsetOf(block, start, shape, row - 1) !== base
            : first > 0 || !this.#isContinued(table, memory, number, base)
        return isNewest ? this.#meetRow(block, shape, row) : UNCLEAR
      }
      if (first > 0 || !this.#hasBlockBefore(table, memory, number)) return NOT_HERE
      // The extent begins in the block before. The next lookup of it goes there at once.
      if (first <= last && !memory.isPaged) memory.raiseBound(number - 1, least)
    }
  }

  #blockIn(table: TableHandle, memory: TableMemory): number {
    const trail = this.#trail
    const stop = this.#stop
    this.#isLikely = trail[stop + FIRST_PUT] !== UNKNOWN
    if (memory.isPaged) {
      const block = table.indexOf(memory).findBlock(keys.extent(this.#tp, this.#offset))
      return Math.min(block, trail[stop + HIGH_BLOCK])
    }
    const low = trail[stop + LOW_BLOCK]
    const number = blockFor(memory.offsetBounds, low, trail[stop + HIGH_BLOCK], this.#offset)
    if (number > low) this.#isLikely = true
    return number
  }

  /** Sets #first and #end to the partition's rows in a block. @throws CORRUPTION */
  #findRows(table: TableHandle, number: number, block: BlockBytes, shape: number): void {
    const trail = this.#trail
    const stop = this.#stop
    const low = trail[stop + LOW_BLOCK]
    this.#first = number === low ? trail[stop + FIRST_ROW] | 0 : 0
    this.#end = number === trail[stop + HIGH_BLOCK] ? trail[stop + END_ROW] | 0 : rowCountOf(shape)
    if (low !== UNKNOWN && this.#first !== UNKNOWN && this.#end !== UNKNOWN && shape !== 0) return
    if (isOfPartition(block, shape, this.#tp)) {
      this.#first = 0
      this.#end = rowCountOf(shape)
    } else {
      cursor.reset(block, table.name, number)
      this.#first = cursor.rowsBefore(keys.extentPrefix(this.#tp))
      this.#end = cursor.rowsBefore(keys.extent(this.#tp, Number.MAX_SAFE_INTEGER + 1))
      cursor.forgetBlock()
    }
    if (low !== UNKNOWN) learnRows(trail, stop, number, block, this.#first, this.#end)
  }

  /** Whether the first key of a block has a newer version in the block before. */
  #isContinued(table: TableHandle, memory: TableMemory, number: number, base: number): boolean {
    if (number === 0 || number === this.#trail[this.#stop + LOW_BLOCK]) return false
    if (!memory.isPaged) return base < memory.offsetBounds[number - 1]
    return table.indexOf(memory).isSeparator(number - 1, keys.extent(this.#tp, base))
  }

  #hasBlockBefore(table: TableHandle, memory: TableMemory, number: number): boolean {
    const low = this.#trail[this.#stop + LOW_BLOCK]
    if (low !== UNKNOWN || number === 0) return number > Math.max(low, 0)
    const separator = table.indexOf(memory).separator(number - 1)
    return compareBytes(separator, keys.extentPrefix(this.#tp)) > 0
  }

  #meetRow(block: BlockBytes, shape: number, row: number): Outcome {
    const state = findInRow(block, block.start, block.end, shape, row, this.#offset, this.#sequence)
    if (state === NEEDS_CURSOR) return UNCLEAR
    if (state === PASSED) {
      this.#deletedAt = Math.max(this.#deletedAt, found[BASE_OFFSET])
      return NOT_HERE
    }
    const passed = lastDeletePassed(this.#trail, this.#stop, this.#offset)
    this.#deletedAt = Math.max(this.#deletedAt, passed)
    if (found[BASE_OFFSET] <= this.#deletedAt) return UNCLEAR
    this.#block = block
    this.#row = row
    return FOUND
  }

  /**
   * Right after run(): opens the pack of the extent that was FOUND.
   * @returns false if it has none, or if a newer source has a row from `from` up to the offset
   */
  openPack(pack: PackCursor, from: number): boolean {
    if (this.#block === undefined || this.#deletedAt >= from) return false
    return openPack(pack, this.#block, this.#row)
  }

  /** As run(). Undefined: no table has the extent, or it is UNCLEAR. */
  find(): LocatedExtent | undefined {
    return this.run() === FOUND ? foundExtent() : undefined
  }
}
