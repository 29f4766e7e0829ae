/**
 * Reads the rows of a pack (pack-format.ts) in place. A pack is given as its memory and where it
 * begins there. After isPack(), no function reads outside of it, whatever its bytes are.
 */
import {
  BASE,
  COLUMN_BYTES,
  COLUMNS_AT,
  DELETE_COLUMNS,
  DELETES,
  END,
  FIELDS,
  FIRST_BASE_AT,
  headBytesOf,
  LOG_BYTES,
  LOG_EXTENTS,
  PACK_BYTES_MAX,
  PUT_COLUMNS,
  PUTS,
  packBytesOf,
  ROW_BITS_AT,
  ROWS_AT,
  SEQUENCE,
  SIZE,
  SLOPE_AT,
  TIMESTAMP,
  WIDTH_BITS,
} from './pack-format.ts'

const WIDTH_MASK: number = (1 << WIDTH_BITS) - 1
/** One load of 32 bits has so many, wherever in a byte they begin. */
const LOADED_BITS = 25

/** The row that this thread has decoded last. */
export const fields: Float64Array = new Float64Array(FIELDS)
/** The column that this thread has decoded last. */
export const cells: Float64Array = new Float64Array(256)

/** Whether the head fits the length. */
export function isPack(view: DataView, at: number, length: number): boolean {
  if (length < COLUMNS_AT || length > PACK_BYTES_MAX || view.getUint8(at) > DELETES) return false
  const columns = columnsOf(view, at)
  const rows = packRowsOf(view, at)
  const rowBits = view.getUint16(at + ROW_BITS_AT, true)
  return (
    rows > 0 &&
    length === packBytesOf(columns, rows, rowBits) &&
    rowBits === bitsBefore(view, at, columns)
  )
}

export function hasPuts(view: DataView, at: number): boolean {
  return view.getUint8(at) === PUTS
}

export function packRowsOf(view: DataView, at: number): number {
  return view.getUint8(at + ROWS_AT)
}

export function firstBaseOf(view: DataView, at: number): number {
  return view.getFloat64(at + FIRST_BASE_AT, true)
}

/**
 * The last row whose base offset is at or before `offset`; else the first row.
 * @param guess the search begins at this row; if it is negative, where the slope puts the offset
 */
export function packRowFor(view: DataView, at: number, offset: number, guess = -1): number {
  const rowBits = view.getUint16(at + ROW_BITS_AT, true)
  const rows = at + headBytesOf(columnsOf(view, at))
  const word = view.getInt32(at + COLUMNS_AT + SLOPE_AT, true)
  const slope = word >> WIDTH_BITS
  const wanted = offset - view.getFloat64(at + COLUMNS_AT, true)
  // Row `before` ends at or before the offset, and row `after` does not, or is the last one.
  let before = -1
  let after = packRowsOf(view, at) - 1
  let row = Math.min(guess < 0 ? ((offset - firstBaseOf(view, at)) / slope) | 0 : guess, after - 1)
  for (let step = 1; after - before > 1; step <<= 1) {
    if (row <= before || row >= after) row = (before + after) >> 1
    if (slope * row + residualAt(view, rows, row * rowBits, word & WIDTH_MASK) <= wanted) {
      before = row
      row += step
    } else {
      after = row
      row -= step
    }
  }
  return after
}

/** Decodes the base offset and the first columns of a row into `fields`. */
export function decodeRow(view: DataView, at: number, row: number, columns: number): void {
  const rowBits = view.getUint16(at + ROW_BITS_AT, true)
  const rows = at + headBytesOf(columnsOf(view, at))
  let bit = row * rowBits
  let base = firstBaseOf(view, at)
  let sizesBefore = 0
  for (let column = 0, head = at + COLUMNS_AT; column < columns; column++, head += COLUMN_BYTES) {
    const word = view.getInt32(head + SLOPE_AT, true)
    const width = word & WIDTH_MASK
    const slope = word >> WIDTH_BITS
    const line = view.getFloat64(head, true) + slope * row
    fields[column] = line + residualAt(view, rows, bit, width)
    if ((column === END || column === SIZE) && row > 0) {
      const before = line - slope + residualAt(view, rows, bit - rowBits, width)
      if (column === END) base = before
      else sizesBefore = before
    }
    bit += width
  }
  if (columns === PUT_COLUMNS && fields[LOG_EXTENTS] !== 0) fields[LOG_BYTES] += fields[SIZE]
  fields[SIZE] -= sizesBefore
  fields[BASE] = base
}

/** Decodes one column of the rows from `first` on into `cells`, as it is stored. */
export function decodeColumn(view: DataView, at: number, column: number, first = 0): void {
  const rowBits = view.getUint16(at + ROW_BITS_AT, true)
  const rows = at + headBytesOf(columnsOf(view, at))
  const head = at + headBytesOf(column)
  const word = view.getInt32(head + SLOPE_AT, true)
  const count = packRowsOf(view, at)
  let line = view.getFloat64(head, true) + (word >> WIDTH_BITS) * first
  let bit = bitsBefore(view, at, column) + first * rowBits
  for (let row = first; row < count; row++, bit += rowBits) {
    cells[row] = line + residualAt(view, rows, bit, word & WIDTH_MASK)
    line += word >> WIDTH_BITS
  }
}

interface Range {
  readonly least: number
  readonly greatest: number
}

interface PackSummary {
  readonly rowCount: number
  readonly sequences: Range
  /** Undefined for deletes. */
  readonly timestamps: Range | undefined
  /** Where the last row begins, and the offset behind it. */
  readonly lastBase: number
  readonly endOffset: number
}

/** What a table notes about a pack. It leaves `fields` as they are. */
export function summaryOf(view: DataView, at: number): PackSummary {
  const rowCount = packRowsOf(view, at)
  const sequences = rangeOf(view, at, SEQUENCE)
  const timestamps = hasPuts(view, at) ? rangeOf(view, at, TIMESTAMP) : undefined
  decodeColumn(view, at, END, Math.max(0, rowCount - 2))
  const lastBase = rowCount === 1 ? firstBaseOf(view, at) : cells[rowCount - 2]
  return { rowCount, sequences, timestamps, lastBase, endOffset: cells[rowCount - 1] }
}

function rangeOf(view: DataView, at: number, column: number): Range {
  decodeColumn(view, at, column)
  let least = cells[0]
  let greatest = least
  for (let row = packRowsOf(view, at) - 1; row > 0; row--) {
    if (cells[row] < least) least = cells[row]
    if (cells[row] > greatest) greatest = cells[row]
  }
  return { least, greatest }
}

function columnsOf(view: DataView, at: number): number {
  return hasPuts(view, at) ? PUT_COLUMNS : DELETE_COLUMNS
}

/** Where a column's residual begins in a row. */
function bitsBefore(view: DataView, at: number, column: number): number {
  let bits = 0
  for (let i = 0; i < column; i++)
    bits += view.getUint8(at + headBytesOf(i) + SLOPE_AT) & WIDTH_MASK
  return bits
}

/** A load may reach into the checksum behind the rows. */
function residualAt(view: DataView, rows: number, bit: number, width: number): number {
  const loaded = view.getInt32(rows + (bit >> 3), true) >> (bit & 7)
  if (width <= LOADED_BITS) return loaded & ~(-1 << width)
  let value = loaded & 0xffffff
  for (let done = 24, scale = 2 ** 24; done < width; done += 24, scale *= 2 ** 24) {
    const more = view.getInt32(rows + ((bit + done) >> 3), true) >> (bit & 7)
    value += (more & ~(-1 << Math.min(24, width - done))) * scale
  }
  return value
}
