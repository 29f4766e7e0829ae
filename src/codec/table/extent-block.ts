/**
 * Searches a block that has only extents of one partition, as most blocks with extents do. There
 * the heads of the keys are the base offsets (block-builder.ts), so the search needs no key. It
 * knows the common case only, and leaves all others, damage included, to a BlockCursor.
 */
import { ROW_TYPE, TP_BYTES } from '../keys.ts'
import { type BlockBytes, rowNear } from './block-cursor.ts'
import { BLOCK_HEAD_BYTES, BLOCK_LINE_BYTES, KEY_HEAD_BYTES } from './table-format.ts'

const PREFIX_BYTES: number = 1 + TP_BYTES
const LINES: number = (BLOCK_HEAD_BYTES + PREFIX_BYTES + 3) & ~3
const TWO_32 = 4294967296
/** In place of a line or a value: a cursor has to search. */
export const NEEDS_CURSOR = -1

/** Whether the prefix of the block's keys begins as the keys of the partition's extents do. */
export function isOfPartition({ bytes, start }: BlockBytes, tp: Uint8Array): boolean {
  const prefix = start + BLOCK_HEAD_BYTES
  for (let i = TP_BYTES - 1; i >= 0; i--) if (bytes[prefix + 1 + i] !== tp[i]) return false
  return bytes[prefix] === ROW_TYPE.extent
}

/**
 * Loads the bytes that a search for `offset` is likely to need, without waiting for them.
 * @returns a number that the caller has to keep, or the compiler drops the loads
 */
export function touchExtent(block: BlockBytes, offset: number): number {
  const count = extentCount(block)
  if (count === 0) return 0
  const { bytes, start, end } = block
  const row = guess(block, count, offset)
  const rows = start + LINES + count * BLOCK_LINE_BYTES
  const rowBytes = (end - rows) / count
  const at = rows + Math.floor(row * rowBytes)
  const line = start + LINES + row * BLOCK_LINE_BYTES
  const around = bytes[line - BLOCK_LINE_BYTES] ^ bytes[line + BLOCK_LINE_BYTES + KEY_HEAD_BYTES]
  return around ^ bytes[at] ^ bytes[at + Math.floor(rowBytes) - 1]
}

/** The line of the last row at or before `offset`, if that is the only version of its key. */
export function lineAtOrBefore(block: BlockBytes, offset: number): number {
  const count = extentCount(block)
  if (count === 0) return NEEDS_CURSOR
  const { view } = block
  const lines = block.start + LINES
  // Row `before` is at or before the offset, row `after` is past it. Steps double from the guess.
  let before = -1
  let after = count
  let row = guess(block, count, offset)
  for (let step = 1; after - before > 1; step *= 2) {
    const isBefore = baseOffsetAt(view, lines + row * BLOCK_LINE_BYTES) <= offset
    if (isBefore) before = row
    else after = row
    const next = isBefore ? row + step : row - step
    row = next > before && next < after ? next : (before + after) >>> 1
  }
  // The first row may have a newer version in the block before.
  if (before < 1) return NEEDS_CURSOR
  const line = lines + before * BLOCK_LINE_BYTES
  const isOnly = baseOffsetAt(view, line - BLOCK_LINE_BYTES) !== baseOffsetAt(view, line)
  return isOnly ? line : NEEDS_CURSOR
}

export function baseOffsetAt(view: DataView, line: number): number {
  return view.getUint32(line, true) * TWO_32 + view.getUint32(line + 4, true)
}

/** Where the value of a line's row begins, unless the row is a delete or above `sequence`. */
export function valueOfLine(block: BlockBytes, line: number, sequence: number): number {
  const { bytes, end } = block
  let at = block.start + block.view.getUint32(line + KEY_HEAD_BYTES, true)
  if (at + 2 >= end || bytes[at++] !== KEY_HEAD_BYTES) return NEEDS_CURSOR
  const valueLength = bytes[at++] - 1
  if (valueLength < 0 || valueLength >= 127) return NEEDS_CURSOR
  let byte = bytes[at++]
  let written = byte & 127
  for (let scale = 128; byte > 127 && at < end; scale *= 128) {
    byte = bytes[at++]
    written += (byte & 127) * scale
  }
  return written <= sequence && at + valueLength <= end ? at : NEEDS_CURSOR
}

/** The number of rows; 0 for a block with another length of the prefix, or a damaged head. */
function extentCount({ view, start, end }: BlockBytes): number {
  if (end - start < LINES || view.getUint32(start + 4, true) !== PREFIX_BYTES) return 0
  const count = view.getUint32(start, true)
  return start + LINES + count * BLOCK_LINE_BYTES <= end ? count : 0
}

function guess({ view, start }: BlockBytes, count: number, offset: number): number {
  const last = baseOffsetAt(view, start + 8)
  return rowNear(baseOffsetAt(view, start + LINES), last, count - 1, offset)
}
