/**
 * A partition's trail: what one thread knows about its extents in the tables of a manifest. It has
 * a stop for each table whose range of keys may have them, in the order in which lookups ask: the
 * newest run first, and within a run the last table first. It is one flat array of numbers, kept
 * by the partition's place, so it holds no table's memory.
 *
 * Invariants
 *  1. A stop has only facts about its table, which never changes. So they stay true, and pass to
 *     the trail of the next manifest.
 *  2. A fact is learned from memory or a block that a lookup needs anyway. Nothing is read for it.
 *  3. A trail's size depends on the number of tables, not on that of blocks or extents.
 */
import { hasPrefix, isExtentKey, KeyBuilder, keyNumber } from '../../codec/keys.ts'
import type { BlockBytes } from '../../codec/table/block-cursor.ts'
import { baseOffsetOf, isDeleteRow, shapeOf } from '../../codec/table/extent-block.ts'
import type { ExtentsPlace } from '../memtable/extents-place.ts'
import type { TableHandle } from '../tables/table-handle.ts'
import type { TableMemory } from '../tables/table-memory.ts'
import { findTable, type OpenTables } from './open-tables.ts'

export type Trail = number[]

/** The head of a trail: the number of its OpenTables. */
const TABLES = 0
/**
 * The extent that was found last: its base offset, the offset behind it, and its row, or in a pack
 * the part with the next one. A guess.
 */
export const LAST_FROM = 1
export const LAST_TO = 2
export const LAST_ROW = 3
/** The base offset of the last pack whose block a consumer has had cached. */
const ADMITTED = 4
export const FIRST_STOP = 5

/** A stop: the table has no row of the partition before this offset. */
export const LEAST = 0
/** Its ExtentStart; UNKNOWN and 0 without one. */
export const FIRST_PUT = 1
const DELETED_BEFORE = 2
/** The blocks that may have the rows. A paged table does not tell the low one. */
export const LOW_BLOCK = 3
export const HIGH_BLOCK = 4
/** Where the rows begin in the low block, and end in the high one. Those between have no others. */
export const FIRST_ROW = 5
export const END_ROW = 6
/** About where the last extent ends. Only for guessing. */
export const END_OFFSET = 7
/** Its packs in the directory of a whole table. */
const FIRST_PACK = 8
const END_PACK = 9
/** The table's position in OpenTables.all, and its handle's number. */
export const TABLE = 10
const NUMBER = 11
/** The first stop of the next run. */
export const NEXT_RUN = 12
const STOP_NUMBERS = 13

export const UNKNOWN = -1

const keys = new KeyBuilder()

export function trailOf(place: ExtentsPlace, tables: OpenTables): Trail {
  if (place.trail[TABLES] !== tables.number) place.trail = newTrail(place, tables)
  return place.trail
}

/** Needs only the tables' descriptions. */
function newTrail({ tp, trail: before }: ExtentsPlace, tables: OpenTables): Trail {
  const prefix = keys.extentPrefix(tp)
  const trail = [tables.number, Number.POSITIVE_INFINITY, 0, 0, UNKNOWN]
  let position = 0
  for (const run of tables.runs) {
    const first = findTable(run, prefix)
    let end = first
    while (end < run.length && !run[end].isPast(prefix)) end++
    const nextRun = trail.length + (end - first) * STOP_NUMBERS
    for (let at = end - 1; at >= first; at--) {
      pushFacts(trail, before, run[at], prefix)
      trail.push(position + at, run[at].number, nextRun)
    }
    position += run.length
  }
  // A copy has no spare room.
  return trail.slice()
}

function pushFacts(trail: Trail, before: Trail, table: TableHandle, prefix: Uint8Array): void {
  for (let stop = FIRST_STOP; stop < before.length; stop += STOP_NUMBERS) {
    if (before[stop + NUMBER] !== table.number) continue
    for (let fact = 0; fact < TABLE; fact++) trail.push(before[stop + fact])
    return
  }
  const key = table.description.smallestKey
  const least = isExtentKey(key[0], key.length) && hasPrefix(key, prefix) ? keyNumber(key) : 0
  trail.push(least, UNKNOWN, 0, UNKNOWN, UNKNOWN, UNKNOWN, UNKNOWN, 0, 0, 0)
}

/** The first stop from `from` on whose table has to be asked; the trail's length when none has. */
export function stopFor(trail: Trail, from: number, offset: number): number {
  let stop = from
  while (stop < trail.length) {
    if (offset < trail[stop + LEAST]) stop += STOP_NUMBERS
    else if (offset < trail[stop + FIRST_PUT]) stop = trail[stop + NEXT_RUN] | 0
    else break
  }
  return stop
}

/** The `deletedAt` (offset-lookup.ts) of the tables that stopFor() has passed before `end`. */
export function lastDeletePassed(trail: Trail, end: number, offset: number): number {
  let deletedBefore = 0
  for (let stop = FIRST_STOP; stop < end; stop += STOP_NUMBERS) {
    const isPassed = offset >= trail[stop + LEAST] && offset < trail[stop + FIRST_PUT]
    if (isPassed) deletedBefore = Math.max(deletedBefore, trail[stop + DELETED_BEFORE])
  }
  return deletedBefore - 1
}

/** The first block from `low` on whose bound (table-memory.ts) is past the offset, or `high`. */
export function blockFor(bounds: Float64Array, low: number, high: number, offset: number): number {
  if (low === high || offset < bounds[low]) return low
  if (offset >= bounds[high - 1]) return high
  // The bound of `before` is at or before the offset, and that of `after` is past it.
  let before = low
  let after = high - 1
  if (after - before === 1) return after
  const share = (offset - bounds[before]) / (bounds[after] - bounds[before])
  let block = before + 1 + ((share * (after - before)) | 0)
  for (let step = 1; after - before > 1; step <<= 1) {
    if (block <= before || block >= after) block = (before + after) >> 1
    if (bounds[block] <= offset) {
      before = block
      block += step
    } else {
      after = block
      block -= step
    }
  }
  return after
}

/** The pack of a whole table that holds the offset; else -1. */
export function packFor(
  trail: Trail,
  stop: number,
  { packs }: TableMemory,
  offset: number,
): number {
  const first = trail[stop + FIRST_PACK] | 0
  const end = trail[stop + END_PACK] | 0
  if (first === end) return -1
  const from = trail[stop + FIRST_PUT]
  const share = (offset - from) / (trail[stop + END_OFFSET] - from)
  return packs.find(first, end, first + ((share * (end - first)) | 0), offset)
}

/** Notes the extent that a read has found last. */
export function noteLast(trail: Trail, baseOffset: number, lastOffset: number): void {
  trail[LAST_FROM] = baseOffset
  trail[LAST_TO] = lastOffset + 1
}

/**
 * Whether a miss is that of a consumer, which reads on and so will use the whole block. It is true
 * only once for a pack: with more consumers than frames, the block would not stay in the cache.
 */
export function admitConsumer(trail: Trail, offset: number, packBase: number): boolean {
  const readsOn = offset > trail[LAST_FROM] && offset <= trail[LAST_TO]
  if (!readsOn || trail[ADMITTED] === packBase) return false
  trail[ADMITTED] = packBase
  return true
}

/** Whether learnBlocks() would tell nothing new. */
export function knowsBlocks(trail: Trail, stop: number, memory: TableMemory): boolean {
  return trail[stop + (memory.isPaged ? HIGH_BLOCK : LOW_BLOCK)] !== UNKNOWN
}

/** Asks the table's filter, its starts of extents, its directory and its index. */
export function learnBlocks(trail: Trail, stop: number, tp: Uint8Array, memory: TableMemory): void {
  const prefix = keys.extentPrefix(tp)
  const lastOfAll = memory.blockCount - 1
  trail[stop + HIGH_BLOCK] = lastOfAll
  if (!memory.prefixFilter.mayContain(prefix)) {
    trail[stop + LEAST] = Number.POSITIVE_INFINITY
    return
  }
  const start = memory.extentStarts.of(tp)
  if (start !== undefined) {
    trail[stop + FIRST_PUT] = start.firstPut
    trail[stop + DELETED_BEFORE] = start.deletedBefore
  }
  // To learn more of a paged table would cost two pages.
  if (memory.isPaged) return
  if (start !== undefined) learnPacks(trail, stop, memory, start.line)
  const high = Math.min(memory.findBlock(keys.extent(tp, Number.MAX_SAFE_INTEGER)), lastOfAll)
  const low = Math.min(memory.findBlock(prefix), high)
  // The prefix itself is the separator when the rows begin with the next block.
  const isBefore = low < high && memory.isSeparator(low, prefix)
  trail[stop + LOW_BLOCK] = isBefore ? low + 1 : low
  trail[stop + HIGH_BLOCK] = high
}

function learnPacks(trail: Trail, stop: number, { packs }: TableMemory, line: number): void {
  const [first, end] = [packs.firstOf(line), packs.firstOf(line + 1)]
  trail[stop + FIRST_PACK] = first
  trail[stop + END_PACK] = end
  if (first < end) trail[stop + END_OFFSET] = packs.endOffsetOf(end - 1)
}

/** Notes that the partition has the rows [first, end) of a block, if it is the low or high one. */
export function learnRows(
  trail: Trail,
  stop: number,
  number: number,
  block: BlockBytes,
  first: number,
  end: number,
): void {
  const { start } = block
  const shape = shapeOf(block)
  const baseOf = (row: number): number => baseOffsetOf(block, start, shape, row)
  const isHigh = number === trail[stop + HIGH_BLOCK]
  if (isHigh) trail[stop + END_ROW] = end
  if (isHigh && first < end) {
    const last = baseOf(end - 1)
    const step = (last - baseOf(first)) / Math.max(1, end - 1 - first)
    trail[stop + END_OFFSET] = Math.max(trail[stop + END_OFFSET], last + step)
  }
  if (number !== trail[stop + LOW_BLOCK]) return
  trail[stop + FIRST_ROW] = first
  if (first < end) trail[stop + LEAST] = baseOf(first)
  if (trail[stop + FIRST_PUT] !== UNKNOWN) return
  // The table has no start for a partition with few rows, so later lookups get one from here.
  let put = first
  while (put < end && isDeleteRow(block, shape, put)) put++
  if (put === end && !isHigh) return
  trail[stop + FIRST_PUT] = put < end ? baseOf(put) : Number.POSITIVE_INFINITY
  trail[stop + DELETED_BEFORE] = put > first ? baseOf(put - 1) + 1 : 0
}
