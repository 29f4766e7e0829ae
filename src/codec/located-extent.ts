/**
 * Decodes the row of an extent (rows.ts) straight into the answer of a lookup: an object, or a row
 * of columns. Nothing is checked here: that was done when the row was written or read from a table.
 */
import { keepShape } from './kept-shapes.ts'
import { formatUuidAt, UUID_BYTES } from './uuid.ts'

/** An extent with the data of its object, as callers get it. */
export interface LocatedExtent {
  objectId: string
  baseOffset: number
  lastOffset: number
  maxTimestamp: number
  position: number
  sizeBytes: number
  footerPosition: number
  objectSizeBytes: number
}

/** The same fields for many extents. */
export interface LocatedExtents {
  /** 16 bytes for each. */
  readonly objectIds: Uint8Array
  readonly baseOffsets: Float64Array
  readonly lastOffsets: Float64Array
  readonly maxTimestamps: Float64Array
  readonly positions: Float64Array
  readonly sizesBytes: Float64Array
  readonly footerPositions: Float64Array
  readonly objectSizesBytes: Float64Array
}

/** Where the varint ends that numberAt() has read last. */
const end = new Int32Array(1)

export function lastOffsetAt(view: DataView, valueStart: number): number {
  return numberAt(view, valueStart + 1)
}

export function locateExtent(view: DataView, valueStart: number, base: number): LocatedExtent {
  const lastOffset = numberAt(view, valueStart + 1)
  const maxTimestamp = numberAt(view, end[0])
  const position = numberAt(view, end[0])
  const sizeBytes = numberAt(view, end[0])
  const objectId = formatUuidAt(view, end[0])
  const footerPosition = numberAt(view, end[0] + UUID_BYTES)
  const objectSizeBytes = lastNumberAt(view, end[0])
  return locatedExtent(
    objectId,
    base,
    lastOffset,
    maxTimestamp,
    position,
    sizeBytes,
    footerPosition,
    objectSizeBytes,
  )
}

/** All answers of lookups are made here, so that they have one shape. */
export function locatedExtent(
  objectId: string,
  baseOffset: number,
  lastOffset: number,
  maxTimestamp: number,
  position: number,
  sizeBytes: number,
  footerPosition: number,
  objectSizeBytes: number,
): LocatedExtent {
  return {
    objectId,
    baseOffset,
    lastOffset,
    maxTimestamp,
    position,
    sizeBytes,
    footerPosition,
    objectSizeBytes,
  }
}
keepShape(locatedExtent)

/**
 * Fills a row of all columns but that of the base offsets.
 * @param idWords the memory of the columns' ids
 */
export function locateExtentInto(
  view: DataView,
  valueStart: number,
  columns: LocatedExtents,
  idWords: Int32Array,
  row: number,
): void {
  columns.lastOffsets[row] = numberAt(view, valueStart + 1)
  columns.maxTimestamps[row] = numberAt(view, end[0])
  columns.positions[row] = numberAt(view, end[0])
  columns.sizesBytes[row] = numberAt(view, end[0])
  const id = end[0]
  idWords[4 * row] = view.getInt32(id, true)
  idWords[4 * row + 1] = view.getInt32(id + 4, true)
  idWords[4 * row + 2] = view.getInt32(id + 8, true)
  idWords[4 * row + 3] = view.getInt32(id + 12, true)
  columns.footerPositions[row] = numberAt(view, id + UUID_BYTES)
  columns.objectSizesBytes[row] = lastNumberAt(view, end[0])
}

/** Reads a varint four bytes at a time. The row must have three more bytes behind it. */
function numberAt(view: DataView, start: number): number {
  let value = 0
  for (let at = start, scale = 1; ; at += 4, scale *= 2 ** 28) {
    const word = view.getInt32(at, true)
    const ends = ~word & 0x80808080
    // All bits up to the first end.
    const mask = ends ^ (ends - 1)
    const pairs = (word & mask & 0x007f007f) | ((word & mask & 0x7f007f00) >>> 1)
    value += ((pairs & 0x3fff) | ((pairs >>> 16) << 14)) * scale
    if (ends === 0) continue
    end[0] = at + 4 - (Math.clz32(mask) >>> 3)
    return value
  }
}

/** As numberAt(), for a varint that may have only two bytes behind it. */
function lastNumberAt(view: DataView, start: number): number {
  let value = 0
  for (let at = start, scale = 1; ; at++, scale *= 128) {
    const byte = view.getUint8(at)
    value += (byte & 127) * scale
    if (byte < 128) return value
  }
}
