/**
 * A pack: neighbouring extents of one partition, or deletes of such, as the value of one stored row
 * of a block (docs/inside/formats.md, "Packs").
 *
 *   u8 kind | u8 rows | u16 bits of a row | f64 base offset of the first row
 *   columns x { f64 intercept | i32 slope << 6 | width }
 *   rows x { a residual of each column's width } | XXH64
 *
 * A cell is `intercept + slope * row + residual`, so any row is read in place. The residuals of a
 * row lie together, because a lookup needs nearly all of them.
 *
 * Invariants
 *  1. Packing is lossless: a cursor gives the same keys, sequences and value bytes.
 *  2. No other row of the table lies within a pack's keys. So a packed key has only one version.
 *  3. Separators, counts, timestamp bounds and starts describe the extents, not the stored row.
 */
export const PUTS = 0
export const DELETES = 1

/** The columns. END is the next row's base offset, which for a put is its last offset + 1. */
export const END = 0
export const SEQUENCE = 1
/** Stored as the sum of all sizes up to this row. */
export const SIZE = 2
export const TIMESTAMP = 3
export const POSITION = 4
/** The bytes between the extent and its object's footer. */
export const TO_FOOTER = 5
export const FOOTER_SIZE = 6
/** The object's id, in 48, 16, 32 and 32 bits. The last two are without their masks (uuid.ts). */
export const ID_TIME = 7
export const ID_COUNTER = 8
export const ID_HIGH = 9
export const ID_LOW = 10
/** Stored less the sum of sizes, unless LOG_EXTENTS is 0. That mostly leaves a constant. */
export const LOG_BYTES = 11
export const LOG_EXTENTS = 12
export const PUT_COLUMNS = 13
export const DELETE_COLUMNS = 2

/** A decoded row has a field for each column, and then its base offset. */
export const BASE = 13
export const FIELDS = 14

export const ROWS_AT = 1
export const ROW_BITS_AT = 2
export const FIRST_BASE_AT = 4
export const COLUMNS_AT = 12
export const COLUMN_BYTES = 12
/** Behind a column's intercept. */
export const SLOPE_AT = 8
export const WIDTH_BITS = 6
export const PACK_CHECKSUM_BYTES = 8

export const PACK_ROWS_MAX = 96
/** The widest rows stay below this. */
export const PACK_BYTES_MAX = 8192

export function headBytesOf(columns: number): number {
  return COLUMNS_AT + columns * COLUMN_BYTES
}

export function packBytesOf(columns: number, rows: number, rowBits: number): number {
  return headBytesOf(columns) + ((rows * rowBits + 7) >> 3) + PACK_CHECKSUM_BYTES
}
