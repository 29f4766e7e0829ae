/**
 * Decodes the row of an extent (rows.ts) straight into the answer of a lookup: an object, or a row
 * of columns. Nothing is checked here: that was done when the row was written or read from a table.
 */
import { formatUuid, UUID_BYTES } from './uuid.ts'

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

/** The row of an extent in a memtable or a block. */
export interface ExtentBytes {
  readonly bytes: Uint8Array
  readonly valueStart: number
  readonly baseOffset: number
}

export function lastOffsetAt(bytes: Uint8Array, valueStart: number): number {
  return numberAt(bytes, valueStart + 1)
}

export function locateExtent({ bytes, valueStart, baseOffset }: ExtentBytes): LocatedExtent {
  const lastOffset = numberAt(bytes, valueStart + 1)
  const maxTimestamp = numberAt(bytes, end[0])
  const position = numberAt(bytes, end[0])
  const sizeBytes = numberAt(bytes, end[0])
  const objectId = formatUuid(bytes, end[0])
  const footerPosition = numberAt(bytes, end[0] + UUID_BYTES)
  const objectSizeBytes = numberAt(bytes, end[0])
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

export function locateExtentInto(extent: ExtentBytes, columns: LocatedExtents, row: number): void {
  const { bytes } = extent
  columns.baseOffsets[row] = extent.baseOffset
  columns.lastOffsets[row] = numberAt(bytes, extent.valueStart + 1)
  columns.maxTimestamps[row] = numberAt(bytes, end[0])
  columns.positions[row] = numberAt(bytes, end[0])
  columns.sizesBytes[row] = numberAt(bytes, end[0])
  const { objectIds } = columns
  const id = end[0]
  for (let i = 0; i < UUID_BYTES; i++) objectIds[row * UUID_BYTES + i] = bytes[id + i]
  columns.footerPositions[row] = numberAt(bytes, id + UUID_BYTES)
  columns.objectSizesBytes[row] = numberAt(bytes, end[0])
}

/** Where the varint ends that numberAt() has read last. */
const end = new Uint32Array(1)

function numberAt(bytes: Uint8Array, start: number): number {
  let at = start
  let byte = bytes[at++]
  let value = byte & 127
  for (let shift = 7; byte > 127 && shift < 28; shift += 7) {
    byte = bytes[at++]
    value |= (byte & 127) << shift
  }
  end[0] = at
  return byte > 127 ? value + highBitsAt(bytes, at) : value
}

/** The part of a varint behind its first 28 bits. Shifts would reach the sign bit. */
function highBitsAt(bytes: Uint8Array, start: number): number {
  let at = start
  let value = 0
  for (let scale = 2 ** 28, byte = 128; byte > 127; scale *= 128) {
    byte = bytes[at++]
    value += (byte & 127) * scale
  }
  end[0] = at
  return value
}
