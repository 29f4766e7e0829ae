/** The place of a BlockCursor within a pack, and the reads that need no key or value bytes. */
import type { WalkedExtent } from '../located-extent.ts'
import { UUID_BYTES } from '../uuid.ts'
import {
  cells,
  decodeColumn,
  decodeRow,
  fields,
  firstBaseOf,
  hasPuts,
  isPack,
  packRowFor,
  packRowsOf,
} from './pack.ts'
import {
  BASE,
  END,
  FOOTER_SIZE,
  ID_LOW,
  POSITION,
  PUT_COLUMNS,
  SEQUENCE,
  SIZE,
  TIMESTAMP,
  TO_FOOTER,
} from './pack-format.ts'
import { EXTENT_BYTES_MAX, isPackedNumber, putId, putValue } from './packed-row.ts'

const NO_VIEW: DataView = new DataView(new ArrayBuffer(0))
/** The id of the extent that a walk visits. */
const walkedId: DataView = new DataView(new ArrayBuffer(UUID_BYTES))

export class PackCursor {
  /** The pack is `length` bytes of `view` from `start` on. */
  view: DataView = NO_VIEW
  start = 0
  length = 0
  rowCount = 0
  hasPuts = false
  row = 0
  // With NaN, V8 stores these fields as doubles, and changes them in place.
  baseOffset: number = Number.NaN
  sequence: number = Number.NaN
  /** Begins with the bytes of the last rebuildValue(). */
  readonly value: DataView = new DataView(new ArrayBuffer(EXTENT_BYTES_MAX))

  /** moveTo() has to follow. @returns false if the bytes are no pack */
  open(view: DataView, start: number, length: number): boolean {
    if (!isPack(view, start, length)) return false
    this.view = view
    this.start = start
    this.length = length
    this.rowCount = packRowsOf(view, start)
    this.hasPuts = hasPuts(view, start)
    return true
  }

  /** Lets go of the block's memory. */
  close(): void {
    this.view = NO_VIEW
  }

  /** @returns false if the row is damaged */
  moveTo(row: number): boolean {
    decodeRow(this.view, this.start, row, SEQUENCE + 1)
    this.row = row
    this.baseOffset = fields[BASE]
    this.sequence = fields[SEQUENCE]
    return (
      isPackedNumber(fields[BASE]) && isPackedNumber(fields[SEQUENCE]) && fields[BASE] < fields[END]
    )
  }

  /** How many rows have a base offset before `offset`. */
  rowsBefore(offset: number): number {
    const { view, start } = this
    return offset <= firstBaseOf(view, start) ? 0 : packRowFor(view, start, offset - 1) + 1
  }

  /** Writes the value of the row, a put. @returns its length; -1 if the row is damaged */
  rebuildValue(): number {
    decodeRow(this.view, this.start, this.row, PUT_COLUMNS)
    return putValue(fields, 0, this.value)
  }

  /** By row, the timestamps of puts from the current row on. Valid until the next call. */
  timestamps(): Float64Array {
    decodeColumn(this.view, this.start, TIMESTAMP, this.row)
    return cells
  }

  /**
   * Decodes a put for a walk. The cursor does not move.
   * @returns false if the row is above the sequence: then `extent` is unchanged
   */
  walkRow(row: number, sequence: number, extent: WalkedExtent): boolean {
    decodeRow(this.view, this.start, row, extent.needsObject ? ID_LOW + 1 : TIMESTAMP + 1)
    if (fields[SEQUENCE] > sequence) return false
    extent.baseOffset = fields[BASE]
    extent.lastOffset = fields[END] - 1
    extent.maxTimestamp = fields[TIMESTAMP]
    extent.sizeBytes = fields[SIZE]
    if (!extent.needsObject) return true
    extent.position = fields[POSITION]
    extent.footerPosition = fields[POSITION] + fields[SIZE] + fields[TO_FOOTER]
    extent.objectSizeBytes = extent.footerPosition + fields[FOOTER_SIZE]
    putId(fields, 0, walkedId, 0)
    extent.view = walkedId
    extent.idAt = 0
    return true
  }
}
