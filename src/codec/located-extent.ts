/**
 * Decodes the row of an extent (rows.ts) straight into the answer of a lookup: an object, or a row
 * of columns. A lookup checks nothing: that was done when the row was written or read from a table.
 */
import { corruption } from './errors.ts'
import { keepShape } from './kept-shapes.ts'
import { expectRowVersion } from './rows.ts'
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

/** A byte without this bit ends a varint. `ends ^ (ends - 1)` has all bits up to the first end. */
export const ENDS: number = 0x80808080 | 0
/** The numbers of the row that decodeNumbers() has read last, in their order. */
export const numbers: Float64Array = new Float64Array(6)
const SIZE_BYTES = 3
/** The object's id comes before this number. */
const FOOTER_POSITION = 4

export function lastOffsetAt(view: DataView, valueStart: number): number {
  const word = view.getInt32(valueStart + 1, true)
  const ends = ~word & ENDS
  return ends !== 0 ? bitsOf(word & (ends ^ (ends - 1))) : longNumberAt(view, valueStart + 1)
}

export function locateExtent(view: DataView, valueStart: number, base: number): LocatedExtent {
  const objectId = formatUuidAt(view, decodeNumbers(view, valueStart))
  return locatedExtent(
    objectId,
    base,
    numbers[0],
    numbers[1],
    numbers[2],
    numbers[3],
    numbers[4],
    numbers[5],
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
keepShape<LocatedExtent>({
  objectId: null,
  baseOffset: null,
  lastOffset: null,
  maxTimestamp: null,
  position: null,
  sizeBytes: null,
  footerPosition: null,
  objectSizeBytes: null,
})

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
  const id = decodeNumbers(view, valueStart)
  columns.lastOffsets[row] = numbers[0]
  columns.maxTimestamps[row] = numbers[1]
  columns.positions[row] = numbers[2]
  columns.sizesBytes[row] = numbers[3]
  columns.footerPositions[row] = numbers[4]
  columns.objectSizesBytes[row] = numbers[5]
  idWords[4 * row] = view.getInt32(id, true)
  idWords[4 * row + 1] = view.getInt32(id + 4, true)
  idWords[4 * row + 2] = view.getInt32(id + 8, true)
  idWords[4 * row + 3] = view.getInt32(id + 12, true)
}

/** The shortest row of an extent: the version, an id, and eight numbers of one byte. */
export const EXTENT_BYTES_MIN: number = 1 + UUID_BYTES + 8
const NO_VIEW: DataView = new DataView(new ArrayBuffer(0))

/** An extent without its place in an object. */
export type ExtentSpan = Pick<
  LocatedExtent,
  'baseOffset' | 'lastOffset' | 'maxTimestamp' | 'sizeBytes'
>

/** The extent at which a walk stands. One object serves all rows, so a visitor must not keep it. */
export class WalkedExtent {
  // With NaN, V8 stores these fields as doubles, and changes them in place.
  baseOffset: number = Number.NaN
  lastOffset: number = Number.NaN
  maxTimestamp: number = Number.NaN
  position: number = Number.NaN
  sizeBytes: number = Number.NaN
  footerPosition: number = Number.NaN
  objectSizeBytes: number = Number.NaN
  /** The memory of the row, and where the object's id begins in it. */
  view: DataView = NO_VIEW
  idAt = 0
  /** False: the visitor reads only an ExtentSpan, and a source may leave the other fields out. */
  readonly needsObject: boolean

  constructor(needsObject = true) {
    this.needsObject = needsObject
  }

  /** A view of the row's memory. */
  get objectId(): Uint8Array {
    return new Uint8Array(this.view.buffer, this.view.byteOffset + this.idAt, UUID_BYTES)
  }

  /** @throws NEWER_FORMAT; CORRUPTION */
  read(view: DataView, valueStart: number, valueLength: number, baseOffset: number): this {
    if (valueLength > 0) expectRowVersion(view.getUint8(valueStart))
    if (valueLength < EXTENT_BYTES_MIN) {
      throw corruption(`the row of the extent at offset ${baseOffset} has ${valueLength} bytes`)
    }
    this.view = view
    this.idAt = decodeNumbers(view, valueStart)
    this.baseOffset = baseOffset
    this.lastOffset = numbers[0]
    this.maxTimestamp = numbers[1]
    this.position = numbers[2]
    this.sizeBytes = numbers[3]
    this.footerPosition = numbers[4]
    this.objectSizeBytes = numbers[5]
    return this
  }
}

/** The `sizeBytes` of an extent's row. */
export function extentSizeAt(view: DataView, valueStart: number): number {
  decodeNumbers(view, valueStart)
  return numbers[SIZE_BYTES]
}

/**
 * Fills `numbers`, four bytes at a time. A safe integer has at most eight.
 * @returns where the object's id is
 */
export function decodeNumbers(view: DataView, valueStart: number): number {
  let at = valueStart + 1
  let id = 0
  for (let field = 0; field < 5; field++) {
    if (field === FOOTER_POSITION) {
      id = at
      at += UUID_BYTES
    }
    let word = view.getInt32(at, true)
    let ends = ~word & ENDS
    if (ends !== 0) numbers[field] = bitsOf(word & (ends ^ (ends - 1)))
    else {
      const low = bitsOf(word)
      at += 4
      word = view.getInt32(at, true)
      ends = ~word & ENDS
      numbers[field] = bitsOf(word & (ends ^ (ends - 1))) * 2 ** 28 + low
    }
    at += 4 - (Math.clz32(ends & -ends) >>> 3)
  }
  // Only two bytes are sure to follow the last number: a word might end behind the memory.
  let last = 0
  for (let scale = 1, byte = 128; byte > 127; scale *= 128) {
    byte = view.getUint8(at++)
    last += (byte & 127) * scale
  }
  numbers[5] = last
  return id
}

/** Joins the seven low bits of four bytes. */
export function bitsOf(word: number): number {
  const pairs = (word & 0x007f007f) | ((word & 0x7f007f00) >>> 1)
  return (pairs & 0x3fff) | ((pairs >>> 16) << 14)
}

/** A varint of five to eight bytes. */
function longNumberAt(view: DataView, at: number): number {
  const high = view.getInt32(at + 4, true)
  const ends = ~high & ENDS
  return bitsOf(high & (ends ^ (ends - 1))) * 2 ** 28 + bitsOf(view.getInt32(at, true))
}
