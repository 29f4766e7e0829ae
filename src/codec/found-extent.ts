/**
 * The extent that this thread has last decoded from a table. Every layout of a row is decoded into
 * it, so lookups need not know the layout. It refers to no block, and is valid until the thread
 * next reads a table.
 */
import {
  decodeNumbers,
  type LocatedExtent,
  type LocatedExtents,
  locatedExtent,
  numbers,
} from './located-extent.ts'
import { formatUuidAt } from './uuid.ts'

/** Seven numbers, and then the 16 bytes of the object's id. */
export const found: Float64Array = new Float64Array(9)
export const BASE_OFFSET = 0
export const LAST_OFFSET = 1
export const MAX_TIMESTAMP = 2
export const POSITION_IN_OBJECT = 3
export const SIZE_BYTES = 4
export const FOOTER_POSITION = 5
export const OBJECT_SIZE_BYTES = 6
export const ID_AT = 56
const ID_WORD: number = ID_AT / 4
/** The same memory. Copy it as words: the bytes of an id may be a NaN, which a copy can change. */
export const foundWords: Int32Array = new Int32Array(found.buffer)
export const foundView: DataView = new DataView(found.buffer)

/** The results of asking a row for an offset. The extent holds it, and is in `found`. */
export const HOLDS = 0
/** The row is a delete, or ends before the offset. Only its base offset is in `found`. */
export const PASSED = -1
/** The row is above the sequence, or is damaged. */
export const NEEDS_CURSOR = -2

/** Decodes the value of an extent's row (rows.ts), which has all but the base offset. */
export function decodeFound(view: DataView, valueStart: number): void {
  const id = decodeNumbers(view, valueStart)
  for (let i = 0; i < 6; i++) found[LAST_OFFSET + i] = numbers[i]
  for (let i = 0; i < 4; i++) foundWords[ID_WORD + i] = view.getInt32(id + 4 * i, true)
}

export function foundExtent(): LocatedExtent {
  return locatedExtent(
    formatUuidAt(foundView, ID_AT),
    found[BASE_OFFSET],
    found[LAST_OFFSET],
    found[MAX_TIMESTAMP],
    found[POSITION_IN_OBJECT],
    found[SIZE_BYTES],
    found[FOOTER_POSITION],
    found[OBJECT_SIZE_BYTES],
  )
}

/** @param idWords the memory of the columns' ids */
export function foundInto(columns: LocatedExtents, idWords: Int32Array, row: number): void {
  columns.baseOffsets[row] = found[BASE_OFFSET]
  columns.lastOffsets[row] = found[LAST_OFFSET]
  columns.maxTimestamps[row] = found[MAX_TIMESTAMP]
  columns.positions[row] = found[POSITION_IN_OBJECT]
  columns.sizesBytes[row] = found[SIZE_BYTES]
  columns.footerPositions[row] = found[FOOTER_POSITION]
  columns.objectSizesBytes[row] = found[OBJECT_SIZE_BYTES]
  for (let i = 0; i < 4; i++) idWords[4 * row + i] = foundWords[ID_WORD + i]
}
