/**
 * The plain case of lookups in tables, for readers of the block cache: the tables are whole, their
 * blocks are cached, and the rows have one version. Such a lookup compares only numbers, makes no
 * object, and asks no filter and no index. All others are left to a TableSearch.
 *
 * A lookup mostly waits for memory. What leads to a block is small, and stays in the processor's
 * caches: the partition's trail (extent-trail.ts), and the table's bounds and slots. Blocks do not.
 * So the steps are apart, and a caller can load what the next one needs for many lookups at once:
 *
 *  1. aim() finds the block, and guesses the row. Offsets rise steadily, so the offsets at both
 *     ends of the block tell about where it is. A consumer that reads on gets the row behind its
 *     last one. The block's head is not needed, since the cache keeps its shape.
 *  2. seek() holds the block, and searches its lines from the guess on.
 *  3. take() decodes the row, by the rules of offset-lookup.ts. The lookup may have to go on.
 *
 * If the table's directory has a pack with the offset, aim() takes its place from there, and the
 * block's lines are not needed.
 *
 * Invariant: before seek(), a frame's bytes and shape only tell what to load, since another thread
 * may be filling it with another block. All that decides is read under the hold (block-cache.ts).
 */

import { BASE_OFFSET, found, LAST_OFFSET, NEEDS_CURSOR, PASSED } from '../../codec/found-extent.ts'
import {
  baseOffsetOf,
  expectFind,
  expectSearch,
  findInRow,
  rowAtOrBefore,
  rowCountOf,
} from '../../codec/table/extent-block.ts'
import { expectPack, findInPack, nextPart, PACK_PARTS } from '../../codec/table/pack-lookups.ts'
import type { ExtentsPlace } from '../memtable/extents-place.ts'
import type { BlockCacheReader } from '../tables/block-cache.ts'
import type { Frames } from '../tables/frames.ts'
import type { TableMemory } from '../tables/table-memory.ts'
import {
  blockFor,
  END_OFFSET,
  END_ROW,
  FIRST_ROW,
  FIRST_STOP,
  HIGH_BLOCK,
  knowsBlocks,
  LAST_FROM,
  LAST_ROW,
  LAST_TO,
  LEAST,
  LOW_BLOCK,
  lastDeletePassed,
  learnBlocks,
  NEXT_RUN,
  noteLast,
  packFor,
  stopFor,
  TABLE,
  type Trail,
  trailOf,
  UNKNOWN,
} from './extent-trail.ts'
import { WINDOW } from './lookup-batch.ts'
import type { OpenTables } from './open-tables.ts'

/** The results of the steps. */
export const AIMED = 0
/** The extent is in `found` (found-extent.ts). */
export const TAKEN = 1
export const NEEDS_SEARCH = -1
export const NOT_CACHED = -2
/** The next aim() asks an older table. */
export const GOES_ON = -3

/** The state of up to WINDOW lookups. Scratch; calls never nest. */
const offsets = new Float64Array(WINDOW)
const deletedAts = new Float64Array(WINDOW)
const stops = new Int32Array(WINDOW)
/** A row with a lesser base offset has a newer version in the block before. */
const leastBases = new Float64Array(WINDOW)
const tableNumbers = new Int32Array(WINDOW)
const blockNumbers = new Int32Array(WINDOW)
/** -1 after a seek() that has failed. */
const frameNumbers = new Int32Array(WINDOW)
/** The partition's rows in the block. An end of 0 stands for the block's end. */
const firstRows = new Int32Array(WINDOW)
const endRows = new Int32Array(WINDOW)
/** The row in the block; or, in a pack of the directory, the guessed part of it. */
const rows = new Int32Array(WINDOW)
/** The pack of the directory that holds the offset, or -1; and its bytes in the block. */
const packNumbers = new Int32Array(WINDOW)
const packStarts = new Int32Array(WINDOW)
const packLengths = new Int32Array(WINDOW)

/** Begins a lookup with the number `at`. @param deletedAt what the memtables have told */
export function begin(at: number, offset: number, deletedAt: number): void {
  offsets[at] = offset
  deletedAts[at] = deletedAt
  stops[at] = FIRST_STOP
}

/** Gives a lookup another number before its next aim(). */
export function renumber(from: number, to: number): void {
  offsets[to] = offsets[from]
  deletedAts[to] = deletedAts[from]
  stops[to] = stops[from]
}

/** Tells `frames` to expect what the next steps read. After NOT_CACHED it may be called again. */
export function aim(at: number, tables: OpenTables, place: ExtentsPlace, frames: Frames): number {
  const trail = trailOf(place, tables)
  const offset = offsets[at]
  const stop = stopFor(trail, stops[at], offset)
  if (stop === trail.length) return NEEDS_SEARCH
  const table = trail[stop + TABLE] | 0
  const { memory } = tables.all[table]
  if (memory === undefined || memory.isPaged) return NEEDS_SEARCH
  memory.markUsed()
  if (!knowsBlocks(trail, stop, memory)) {
    learnBlocks(trail, stop, place.tp, memory)
    return aim(at, tables, place, frames)
  }
  if (stop !== stops[at]) {
    deletedAts[at] = Math.max(deletedAts[at], lastDeletePassed(trail, stop, offset))
  }
  tableNumbers[at] = table
  packNumbers[at] = packFor(trail, stop, memory, offset)
  const step =
    packNumbers[at] < 0
      ? aimAtRow(at, trail, stop, memory, frames)
      : aimAtPack(at, trail, memory, frames)
  if (step === AIMED) stops[at] = trail[stop + NEXT_RUN]
  return step
}

function aimAtPack(at: number, trail: Trail, memory: TableMemory, frames: Frames): number {
  const { packs } = memory
  const pack = packNumbers[at]
  blockNumbers[at] = packs.blockOf(pack)
  const frame = frames.find(memory, blockNumbers[at])
  if (frame < 0) return NOT_CACHED
  packStarts[at] = packs.startOf(pack)
  packLengths[at] = packs.lengthOf(pack)
  const base = packs.baseOffsetOf(pack)
  const offset = offsets[at]
  const readsOn = offset > base && offset >= trail[LAST_FROM] && offset <= trail[LAST_TO]
  rows[at] = readsOn
    ? Math.min(trail[LAST_ROW], PACK_PARTS)
    : (PACK_PARTS * (offset - base)) / (packs.endOffsetOf(pack) - base)
  expectPack(frames, frames.startOf(frame) + packStarts[at], packLengths[at], rows[at])
  return AIMED
}

function aimAtRow(
  at: number,
  trail: Trail,
  stop: number,
  memory: TableMemory,
  frames: Frames,
): number {
  const offset = offsets[at]
  const low = trail[stop + LOW_BLOCK] | 0
  const high = trail[stop + HIGH_BLOCK] | 0
  const bounds = memory.offsetBounds
  const block = blockFor(bounds, low, high, offset)
  blockNumbers[at] = block
  const frame = frames.find(memory, block)
  if (frame < 0) return NOT_CACHED
  const shape = frames.shapeOf(frame)
  const first = block === low ? trail[stop + FIRST_ROW] | 0 : 0
  const knownEnd = block === high ? trail[stop + END_ROW] | 0 : 0
  if (first === UNKNOWN || (block === high && knownEnd <= 0)) return NEEDS_SEARCH
  const end = knownEnd || rowCountOf(shape)
  const from = block === low ? trail[stop + LEAST] : bounds[block - 1]
  let row: number
  if (offset >= trail[LAST_FROM] && offset <= trail[LAST_TO]) {
    row = offset === from ? first : (trail[LAST_ROW] | 0) + (offset === trail[LAST_TO] ? 1 : 0)
  } else {
    const to = block === high ? trail[stop + END_OFFSET] : bounds[block]
    row = first + ((((offset - from) / (to - from)) * (end - first)) | 0)
  }
  row = Math.max(first, Math.min(row, end - 1))
  leastBases[at] = from
  firstRows[at] = first
  endRows[at] = knownEnd
  rows[at] = row
  expectSearch(frames, frames.startOf(frame), frames.lengthOf(frame), shape, row)
  return AIMED
}

/** The table for which aim() has said NOT_CACHED. */
export function missedTableOf(at: number, { all }: OpenTables): TableMemory {
  return all[tableNumbers[at]].memory as TableMemory
}

export function missedBlockOf(at: number): number {
  return blockNumbers[at]
}

/**
 * After NOT_CACHED: the pack whose extent is the answer, if it can be read without its block; else
 * -1. No row of it is above the sequence, and no newer source may hide one.
 */
export function lonePackOf(at: number, tables: OpenTables, sequence: number): number {
  const pack = packNumbers[at]
  if (pack < 0 || tables.all[tableNumbers[at]].description.greatestSequence > sequence) return -1
  const memory = missedTableOf(at, tables)
  if (memory.packs.baseOffsetOf(pack) <= deletedAts[at]) return -1
  return memory.packOffset(pack) < 0 ? -1 : pack
}

/**
 * Finds the row, after aim().
 * @param hold of the reader; its block before is not used any more
 * @returns false: it needs a search
 */
export function seek(
  at: number,
  tables: OpenTables,
  cache: BlockCacheReader,
  hold: number,
): boolean {
  const frame = cache.hold(
    hold,
    tables.all[tableNumbers[at]].memory as TableMemory,
    blockNumbers[at],
  )
  const isFound = frame >= 0 && (packNumbers[at] >= 0 || seekRow(at, cache.frames, frame))
  frameNumbers[at] = isFound ? frame : -1
  return isFound
}

function seekRow(at: number, frames: Frames, frame: number): boolean {
  const start = frames.startOf(frame)
  const shape = frames.shapeOf(frame)
  const first = firstRows[at]
  const end = endRows[at] || rowCountOf(shape)
  const row = rowAtOrBefore(frames, start, shape, first, end, rows[at], offsets[at])
  if (row < first) return false
  const base = baseOffsetOf(frames, start, shape, row)
  if (base < leastBases[at]) return false
  if (row > first && baseOffsetOf(frames, start, shape, row - 1) === base) return false
  rows[at] = row
  return true
}

/** Tells `frames` to expect the row that seek() has found. */
export function expectRow(at: number, frames: Frames): void {
  if (packNumbers[at] >= 0) return
  const frame = frameNumbers[at]
  expectFind(frames, frames.startOf(frame), frames.shapeOf(frame), rows[at])
}

/** Decodes the extent, after seek(). @returns TAKEN, GOES_ON or NEEDS_SEARCH */
export function take(
  at: number,
  { trail }: ExtentsPlace,
  frames: Frames,
  sequence: number,
): number {
  const frame = frameNumbers[at]
  if (frame < 0) return NEEDS_SEARCH
  const start = frames.startOf(frame)
  const end = start + frames.lengthOf(frame)
  const state =
    packNumbers[at] < 0
      ? findInRow(frames, start, end, frames.shapeOf(frame), rows[at], offsets[at], sequence)
      : findInPack(
          frames.view,
          start + packStarts[at],
          packLengths[at],
          offsets[at],
          sequence,
          rows[at],
        )
  if (state === NEEDS_CURSOR) return NEEDS_SEARCH
  if (state === PASSED) {
    deletedAts[at] = Math.max(deletedAts[at], found[BASE_OFFSET])
    return GOES_ON
  }
  if (found[BASE_OFFSET] <= deletedAts[at]) return NEEDS_SEARCH
  noteLast(trail, found[BASE_OFFSET], found[LAST_OFFSET])
  trail[LAST_ROW] = packNumbers[at] < 0 ? rows[at] : nextPart[0]
  return TAKEN
}
