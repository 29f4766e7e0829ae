/**
 * The plain case of lookups in tables, for readers of the block cache: the first table that has to
 * be asked has the extent, in one version, in a cached block. Such a lookup compares only numbers,
 * makes no object, and asks no filter and no index. All others are left to a TableSearch.
 *
 * A lookup mostly waits for memory. What leads to a block is small, and stays in the processor's
 * caches: the partition's trail (extent-trail.ts), and the table's bounds and slots. Blocks do not.
 * So the steps are apart, and a caller can load what the next one needs for many lookups at once:
 *
 *  1. aim() finds the block, and guesses the row. Offsets rise steadily, so the offsets at both
 *     ends of the block tell about where it is. A consumer that reads on gets the row behind its
 *     last one. The block's head is not needed, since the cache keeps its shape.
 *  2. seek() holds the block, and searches its lines from the guess on.
 *  3. valueAt() checks the row.
 *
 * Invariant: before seek(), a frame's bytes and shape only tell what to load, since the worker may
 * be filling it with another block. All that decides is read under the hold (block-cache.ts).
 */
import { lastOffsetAt } from '../../codec/located-extent.ts'
import {
  baseOffsetOf,
  isMixed,
  lineOf,
  rowAtOrBefore,
  rowCountOf,
  rowStartOf,
  valueStartOf,
} from '../../codec/table/extent-block.ts'
import type { ExtentsPlace } from '../memtable/extents-place.ts'
import type { BlockCacheReader, Frames } from '../tables/block-cache.ts'
import type { TableMemory } from '../tables/table-memory.ts'
import {
  blockFor,
  END_OFFSET,
  END_ROW,
  FIRST_ROW,
  FIRST_STOP,
  HIGH_BLOCK,
  LAST_FROM,
  LAST_ROW,
  LAST_TO,
  LEAST,
  LOW_BLOCK,
  lastDeletePassed,
  stopFor,
  TABLE,
  trailOf,
  UNKNOWN,
} from './extent-trail.ts'
import { WINDOW } from './lookup-batch.ts'
import type { OpenTables } from './open-tables.ts'

/** The results of aim(). */
export const AIMED = 0
export const NEEDS_SEARCH = 1
export const NOT_CACHED = 2

/** The state of up to WINDOW lookups. Scratch; calls never nest. */
export const offsets: Float64Array = new Float64Array(WINDOW)
export const baseOffsets: Float64Array = new Float64Array(WINDOW)
/** Extents with a lesser base offset are hidden by a delete, or have a newer version before. */
const leastBases = new Float64Array(WINDOW)
const tableNumbers = new Int32Array(WINDOW)
const blockNumbers = new Int32Array(WINDOW)
const frameNumbers = new Int32Array(WINDOW)
/** The partition's rows in the block. An end of 0 stands for the block's end. */
const firstRows = new Int32Array(WINDOW)
const endRows = new Int32Array(WINDOW)
const rows = new Int32Array(WINDOW)
/** Addresses in the cache, for loading ahead: two for each lookup. */
export const addresses: Float64Array = new Float64Array(2 * WINDOW)

/** Begins lookup `at`, whose offset is set. Its addresses become those that seek() begins with. */
export function aim(at: number, tables: OpenTables, place: ExtentsPlace, frames: Frames): number {
  const trail = trailOf(place, tables)
  const offset = offsets[at]
  const stop = stopFor(trail, FIRST_STOP, offset)
  if (stop === trail.length) return NEEDS_SEARCH
  const table = trail[stop + TABLE] | 0
  const { memory } = tables.all[table]
  const low = trail[stop + LOW_BLOCK] | 0
  const high = trail[stop + HIGH_BLOCK] | 0
  if (memory === undefined || memory.isPaged || low === UNKNOWN) return NEEDS_SEARCH
  memory.markUsed()
  const bounds = memory.offsetBounds
  const block = blockFor(bounds, low, high, offset)
  const frame = memory.slots[block] - 1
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
  leastBases[at] =
    stop === FIRST_STOP ? from : Math.max(from, lastDeletePassed(trail, stop, offset) + 1)
  tableNumbers[at] = table
  blockNumbers[at] = block
  frameNumbers[at] = frame
  firstRows[at] = first
  endRows[at] = knownEnd
  rows[at] = row
  const line = frames.startOf(frame) + lineOf(shape, row)
  addresses[2 * at] = line - 8
  addresses[2 * at + 1] = isMixed(shape) ? guessRowStart(at, frames) : line + 19
  return AIMED
}

/** Where the guessed row would begin if all rows of its block were equally long. */
export function guessRowStart(at: number, frames: Frames): number {
  const frame = frameNumbers[at]
  const shape = frames.shapeOf(frame)
  const count = rowCountOf(shape)
  const linesEnd = lineOf(shape, count)
  const before = (((frames.lengthOf(frame) - linesEnd) * rows[at]) / count) | 0
  return frames.startOf(frame) + linesEnd + before
}

/** About the bytes of an extent's row that an answer needs. */
export const ROW_BYTES = 44

/**
 * Finds the row, after aim(). Its addresses become those that valueAt() reads.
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
  if (frame < 0) return false
  const { frames } = cache
  const start = frames.startOf(frame)
  const shape = frames.shapeOf(frame)
  const first = firstRows[at]
  const end = endRows[at] || rowCountOf(shape)
  const row = rowAtOrBefore(frames, start, shape, first, end, rows[at], offsets[at])
  if (row < first) return false
  const base = baseOffsetOf(frames, start, shape, row)
  if (base < leastBases[at]) return false
  if (row > first && baseOffsetOf(frames, start, shape, row - 1) === base) return false
  const rowStart = rowStartOf(frames.view, start, shape, row)
  baseOffsets[at] = base
  frameNumbers[at] = frame
  rows[at] = row
  addresses[2 * at] = rowStart
  addresses[2 * at + 1] = rowStart + ROW_BYTES
  return true
}

/** Where the row's value begins in the cache, after seek(). Negative: it needs a search. */
export function valueAt(
  at: number,
  { trail }: ExtentsPlace,
  frames: Frames,
  sequence: number,
): number {
  const frame = frameNumbers[at]
  const end = frames.startOf(frame) + frames.lengthOf(frame)
  const value = valueStartOf(frames.bytes, addresses[2 * at], end, frames.shapeOf(frame), sequence)
  if (value < 0) return -1
  const lastOffset = lastOffsetAt(frames.view, value)
  if (lastOffset < offsets[at]) return -1
  trail[LAST_FROM] = baseOffsets[at]
  trail[LAST_TO] = lastOffset + 1
  trail[LAST_ROW] = rows[at]
  return value
}
