/**
 * Reads the extents of one partition in a block (block-builder.ts) by their row numbers, without
 * making or comparing keys. The caller knows which rows these are. Damage is no error here: the
 * lookup is left to a BlockCursor, which reports it. A pack (pack-format.ts) counts as one row,
 * with the base offset of its first extent.
 *
 * The functions take a block as its memory, where it starts there, and its shape. A shape is one
 * integer with what the block's head tells, so a reader that keeps it need not load the head.
 */

import { ByteReader } from '../bytes.ts'
import {
  BASE_OFFSET,
  decodeFound,
  found,
  HOLDS,
  LAST_OFFSET,
  NEEDS_CURSOR,
  PASSED,
} from '../found-extent.ts'
import { ROW_TYPE, TP_BYTES } from '../keys.ts'
import type { WalkedExtent } from '../located-extent.ts'
import type { BlockBytes } from './block-cursor.ts'
import type { PackCursor } from './pack-cursor.ts'
import { findInPack, type Prefetcher } from './pack-lookups.ts'
import {
  BLOCK_HEAD_BYTES,
  BLOCK_LINE_BYTES,
  KEY_HEAD_BYTES,
  ROW_START_MASK,
} from './table-format.ts'

/** The prefix of a block that has only one partition's extents. Its heads are base offsets. */
const PREFIX_BYTES: number = 1 + TP_BYTES
const TWO_32 = 4294967296
const ROWS_SHIFT = 5
const REST_MASK: number = (1 << ROWS_SHIFT) - 1

/** About the bytes of an extent's row that a lookup needs. */
const ROW_BYTES = 44

type BlockMemory = Pick<BlockBytes, 'bytes' | 'view'>

/**
 * The number of rows, and how many bytes of an extent's key are in its row, behind prefix and head.
 * It is 0 for a block that can have no extent, or whose head is damaged.
 */
export function shapeOf({ view, start, end }: BlockBytes): number {
  if (end - start < BLOCK_HEAD_BYTES) return 0
  const count = view.getUint32(start, true)
  const restBytes = PREFIX_BYTES - view.getUint32(start + 4, true)
  const isSane = restBytes >= 0 && start + lineOf(restBytes, count) <= end
  return isSane ? (count << ROWS_SHIFT) | restBytes : 0
}

export function rowCountOf(shape: number): number {
  return shape >> ROWS_SHIFT
}

/** Whether base offsets are partly in the rows, as in a block with several partitions. */
function isMixed(shape: number): boolean {
  return (shape & REST_MASK) !== 0
}

/** Whether all rows of the block are extents of the partition. */
export function isOfPartition(
  { bytes, start }: BlockBytes,
  shape: number,
  tp: Uint8Array,
): boolean {
  if (shape === 0 || isMixed(shape)) return false
  const prefix = start + BLOCK_HEAD_BYTES
  for (let i = TP_BYTES - 1; i >= 0; i--) if (bytes[prefix + 1 + i] !== tp[i]) return false
  return bytes[prefix] === ROW_TYPE.extent
}

/** Where a row's line is in the block. */
function lineOf(shape: number, row: number): number {
  const lines = (BLOCK_HEAD_BYTES + PREFIX_BYTES + 3 - (shape & REST_MASK)) & ~3
  return lines + row * BLOCK_LINE_BYTES
}

/** Where a row begins in the memory. */
function rowStartOf(view: DataView, start: number, shape: number, row: number): number {
  return start + (view.getInt32(start + lineOf(shape, row) + KEY_HEAD_BYTES, true) & ROW_START_MASK)
}

function isPackRow(view: DataView, start: number, shape: number, row: number): boolean {
  return view.getInt32(start + lineOf(shape, row) + KEY_HEAD_BYTES, true) < 0
}

/** The last 8 bytes of a row's key. */
export function baseOffsetOf(
  memory: BlockMemory,
  start: number,
  shape: number,
  row: number,
): number {
  if (isMixed(shape)) return splitOffsetOf(memory, start, shape, row)
  const line = start + lineOf(0, row)
  return memory.view.getUint32(line, true) * TWO_32 + memory.view.getUint32(line + 4, true)
}

function splitOffsetOf(
  { bytes, view }: BlockMemory,
  start: number,
  shape: number,
  row: number,
): number {
  const line = start + lineOf(shape, row)
  let high = view.getInt32(line, true)
  let low = view.getInt32(line + 4, true)
  // The key goes on in the row, behind a byte with its length.
  const restBytes = shape & REST_MASK
  const end = rowStartOf(view, start, shape, row) + 1 + restBytes
  for (let at = end - Math.min(restBytes, 8); at < end; at++) {
    high = (high << 8) | (low >>> 24)
    low = (low << 8) | bytes[at]
  }
  return (high >>> 0) * TWO_32 + (low >>> 0)
}

/**
 * The last of the rows [first, end) whose base offset is at or before `offset`; else first - 1.
 * @param guess the search begins there, and goes on in steps that double
 */
export function rowAtOrBefore(
  memory: BlockMemory,
  start: number,
  shape: number,
  first: number,
  end: number,
  guess: number,
  offset: number,
): number {
  let before = first - 1
  let after = end
  let row = guess
  for (let step = 1; after - before > 1; step <<= 1) {
    if (row <= before || row >= after) row = (before + after) >> 1
    if (baseOffsetOf(memory, start, shape, row) <= offset) {
      before = row
      row += step
    } else {
      after = row
      row -= step
    }
  }
  return before
}

/**
 * Where the value of a row begins; PASSED for a delete; or NEEDS_CURSOR.
 * @param end of the block
 */
function valueStartOf(
  bytes: Uint8Array,
  rowStart: number,
  end: number,
  shape: number,
  sequence: number,
): number {
  const restBytes = shape & REST_MASK
  let at = rowStart + 1 + restBytes
  if (at + 1 >= end || bytes[rowStart] !== KEY_HEAD_BYTES + restBytes) return NEEDS_CURSOR
  const valueLength = bytes[at++] - 1
  let byte = bytes[at++]
  let written = byte & 127
  for (let scale = 128; byte > 127 && at < end; scale *= 128) {
    byte = bytes[at++]
    written += (byte & 127) * scale
  }
  if (written > sequence || valueLength >= 127 || at + valueLength > end) return NEEDS_CURSOR
  return valueLength < 0 ? PASSED : at
}

/**
 * Asks the row that rowAtOrBefore() has returned for the extent with the offset.
 * @returns HOLDS, PASSED or NEEDS_CURSOR (found-extent.ts)
 */
export function findInRow(
  memory: BlockMemory,
  start: number,
  end: number,
  shape: number,
  row: number,
  offset: number,
  sequence: number,
): number {
  const { bytes, view } = memory
  const rowStart = rowStartOf(view, start, shape, row)
  if (isPackRow(view, start, shape, row)) {
    return findInPackRow(memory, rowStart + 1 + (shape & REST_MASK), end, offset, sequence)
  }
  const value = valueStartOf(bytes, rowStart, end, shape, sequence)
  found[BASE_OFFSET] = baseOffsetOf(memory, start, shape, row)
  if (value < 0) return value
  decodeFound(view, value)
  return found[LAST_OFFSET] < offset ? PASSED : HOLDS
}

/** @param keyEnd behind it are the varints of the value's length + 1, and of a sequence */
function findInPackRow(
  { bytes, view }: BlockMemory,
  keyEnd: number,
  end: number,
  offset: number,
  sequence: number,
): number {
  if (keyEnd + 2 > end) return NEEDS_CURSOR
  let at = keyEnd
  const low = bytes[at++]
  const length = (low > 127 ? (low & 127) | (bytes[at++] << 7) : low) - 1
  while (at < end && bytes[at] > 127) at++
  at++
  return at + length > end ? NEEDS_CURSOR : findInPack(view, at, length, offset, sequence)
}

/** Opens the row in which findInRow() has found an extent. @returns false if it is no pack */
export function openPack(pack: PackCursor, block: BlockBytes, row: number): boolean {
  const { bytes, view, start, end } = block
  const shape = shapeOf(block)
  if (!isPackRow(view, start, shape, row)) return false
  const keyEnd = rowStartOf(view, start, shape, row) + 1 + (shape & REST_MASK)
  const reader = new ByteReader(bytes, 'block', keyEnd, end)
  const length = reader.varint() - 1
  // The sequence of the stored row lies before its value.
  reader.varint()
  return pack.open(view, reader.position, length)
}

/** False for every pack. */
export function isDeleteRow(
  { bytes, view, start, end }: BlockBytes,
  shape: number,
  row: number,
): boolean {
  return valueStartOf(bytes, rowStartOf(view, start, shape, row), end, shape, Infinity) === PASSED
}

/**
 * Decodes a row for a walk.
 * @returns false if it needs a cursor, or is a delete or a pack: then `extent` is unchanged
 */
export function walkRow(
  { bytes, view, start, end }: BlockBytes,
  shape: number,
  row: number,
  baseOffset: number,
  sequence: number,
  extent: WalkedExtent,
): boolean {
  const rowStart = rowStartOf(view, start, shape, row)
  const value = valueStartOf(bytes, rowStart, end, shape, sequence)
  if (value < 0 || isPackRow(view, start, shape, row)) return false
  extent.read(view, value, bytes[rowStart + 1 + (shape & REST_MASK)] - 1, baseOffset)
  return true
}

/** Prefetches for a search that begins at a row. It reads nothing of the block. */
export function expectSearch(
  prefetcher: Prefetcher,
  start: number,
  length: number,
  shape: number,
  row: number,
): void {
  const count = rowCountOf(shape)
  const linesEnd = lineOf(shape, count)
  // As if all rows were equally long.
  const rowStart = start + linesEnd + ((((length - linesEnd) * row) / count) | 0)
  prefetcher.expect(start + lineOf(shape, row - 1))
  prefetcher.expect(start + lineOf(shape, row + 2) - 1)
  prefetcher.expect(rowStart)
  prefetcher.expect(rowStart + ROW_BYTES)
}

/** Prefetches for findInRow(). */
export function expectFind(
  memory: BlockMemory & Prefetcher,
  start: number,
  shape: number,
  row: number,
): void {
  const rowStart = rowStartOf(memory.view, start, shape, row)
  memory.expect(rowStart)
  memory.expect(rowStart + ROW_BYTES)
}
