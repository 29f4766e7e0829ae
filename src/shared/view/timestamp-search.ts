/**
 * Searches the tables of a view for the least base offset of which any version reaches a
 * timestamp. No extent before it is the answer, but a newer source may have replaced or deleted
 * this one: the caller has to look it up.
 *
 * Older sources mostly have lower offsets. So the oldest is asked first, and each hit narrows the
 * search of the newer ones, which then seldom read a block.
 */
import { compareBytes } from '../../codec/bytes.ts'
import { KeyBuilder, keyNumber, ROW_TYPE } from '../../codec/keys.ts'
import { timestampAt } from '../../codec/rows.ts'
import { BlockCursor } from '../../codec/table/block-cursor.ts'
import { rowVisits } from '../memtable/row-visits.ts'
import { type ColdRead, misses } from '../tables/cold-read.ts'
import type { TableHandle } from '../tables/table-handle.ts'
import type { TableMemory } from '../tables/table-memory.ts'
import { findTable } from './open-tables.ts'

/** A search among the base offsets [from, to). */
interface TimestampSearch {
  readonly timestamp: number
  readonly from: number
  readonly to: number
}

/** Scratch; searches never nest. */
const [fromKeys, toKeys] = [new KeyBuilder(), new KeyBuilder()]
const cursor = new BlockCursor()

/**
 * The block in which a partition begins also has the newest extents of the partition before, so its
 * bound in the index nearly always reaches the timestamp. By block, this has the greatest timestamp
 * of the partition that goes on in the next block, once this thread has read it; else Infinity.
 */
const learnedBounds = new WeakMap<TableMemory, Float64Array>()

/**
 * @param runs newest first
 * @returns `search.to` if there is no such offset
 * @throws ColdRead; LongRead
 */
export function firstReachingInTables(
  runs: readonly (readonly TableHandle[])[],
  tp: Uint8Array,
  { timestamp, from, to }: TimestampSearch,
): number {
  let found = to
  let cold: ColdRead | undefined
  for (let age = runs.length - 1; age >= 0 && from < found; age--) {
    try {
      found = searchRun(runs[age], tp, { timestamp, from, to: found })
    } catch (error) {
      cold = misses.note(error, cold)
      // A block that may have the timestamp mostly has it, and then newer tables need none.
      if ((error as ColdRead).block >= 0) break
    } finally {
      cursor.forgetBlock()
    }
  }
  if (cold !== undefined) throw cold
  return found
}

function searchRun(run: readonly TableHandle[], tp: Uint8Array, search: TimestampSearch): number {
  const toKey = toKeys.extent(tp, search.to)
  for (let at = findTable(run, fromKeys.extent(tp, search.from)); at < run.length; at++) {
    const table = run[at]
    if (compareBytes(table.description.smallestKey, toKey) >= 0) break
    if (!table.mayHoldPrefix(fromKeys.extentPrefix(tp))) continue
    const found = searchTable(table, tp, search)
    if (found < search.to) return found
  }
  return search.to
}

/** Reads only the blocks whose greatest timestamp reaches that of the search. */
function searchTable(table: TableHandle, tp: Uint8Array, search: TimestampSearch): number {
  const { timestamp, to } = search
  const memory = table.open()
  const firstPut = memory.extentStarts.of(tp)?.firstPut ?? 0
  const from = Math.max(search.from, firstPut)
  if (from >= to) return to
  const [fromKey, toKey] = [fromKeys.extent(tp, from), toKeys.extent(tp, to)]
  const index = table.indexOf(memory)
  const first = index.findBlock(fromKey)
  for (let block = first; ; block++) {
    block = index.firstReaching(block, timestamp, toKey)
    if (block >= index.blockCount) return to
    const isLast = compareBytes(index.separator(block), toKey) >= 0
    // A bound must come from all extents that the partition has in the block.
    const beginsHere = block === first && from === firstPut && !isLast && !memory.isPaged
    const learned = beginsHere ? boundsOf(memory) : undefined
    if (learned !== undefined && learned[block] < timestamp) continue
    cursor.reset(table.block(memory, block), table.name, block)
    const greatest = seekReaching(fromKey, toKey, timestamp)
    if (greatest >= timestamp) return keyNumber(cursor.keyBytes)
    if (isLast) return to
    if (learned !== undefined) learned[block] = greatest
  }
}

/**
 * Moves the cursor to the first row among the keys [fromKey, toKey) that reaches the timestamp.
 * @returns the greatest timestamp that it has met; -1 if none
 */
function seekReaching(fromKey: Uint8Array, toKey: Uint8Array, timestamp: number): number {
  let greatest = -1
  const end = cursor.rowsBefore(toKey)
  for (cursor.seekGE(fromKey); cursor.valid && cursor.row < end; cursor.seekRow(cursor.row + 1)) {
    rowVisits.add()
    if (cursor.isDelete) continue
    const met = cursor.isPacked
      ? seekReachingInPack(keyNumber(toKey), timestamp)
      : timestampAt(ROW_TYPE.extent, cursor.view, cursor.valueStart, cursor.valueLength)
    greatest = Math.max(greatest, met ?? -1)
    if (greatest >= timestamp) break
  }
  return greatest
}

/** As seekReaching(), from the cursor's row on, within its pack. */
function seekReachingInPack(to: number, timestamp: number): number {
  const { pack } = cursor
  const end = pack.rowsBefore(to)
  pack.decodeTimestamps(end)
  let greatest = -1
  let { row } = pack
  for (; row < end && greatest < timestamp; row++) {
    if (pack.timestampOf(row) > greatest) greatest = pack.timestampOf(row)
  }
  if (greatest >= timestamp) cursor.seekInPack(row - 1)
  return greatest
}

function boundsOf(memory: TableMemory): Float64Array {
  let bounds = learnedBounds.get(memory)
  if (bounds === undefined) {
    bounds = new Float64Array(memory.blockCount).fill(Number.POSITIVE_INFINITY)
    learnedBounds.set(memory, bounds)
  }
  return bounds
}
