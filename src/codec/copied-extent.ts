/**
 * Builds the row of an extent from bytes that are encoded already. A request has an extent's
 * numbers, and its object's id and numbers, exactly as the row has them. The result equals that of
 * KeyBuilder.extent() and encodeExtent(), which `test/workers/writes/add-objects.test.ts` checks.
 *
 * All copies move whole words. So up to three bytes behind each part must be readable, and up to
 * three bytes behind the result are overwritten.
 */
import { EXTENT_KEY_BYTES, ROW_TYPE, TP_BYTES } from './keys.ts'
import { ROW_VERSION } from './rows.ts'
import { UUID_BYTES } from './uuid.ts'
import { putVarint, VARINT_BYTES_MAX } from './varints.ts'

/** A version, an id and eight numbers. It is below 128, so a value's length takes one byte. */
export const EXTENT_BYTES_MAX: number = 1 + UUID_BYTES + 8 * VARINT_BYTES_MAX

/** The parts of one row. One object serves all rows. */
export class CopiedExtent {
  source: DataView = new DataView(new ArrayBuffer(0))
  /** Where `source` has the topic partition. */
  tpAt = 0
  /** Where it has the varints of last offset, max timestamp, position and size. */
  numbersAt = 0
  numbersEnd = 0
  /** Where it has the object's id, and the varints of its footer position and size. */
  objectAt = 0
  objectEnd = 0
  // With NaN, V8 stores these fields as doubles, and changes them in place.
  baseOffset: number = Number.NaN
  logBytes: number = Number.NaN
  logExtents: number = Number.NaN

  /** @returns where the key ends */
  putKey(target: DataView, at: number): number {
    target.setUint8(at, ROW_TYPE.extent)
    const offsetAt = copyWords(this.source, this.tpAt, this.tpAt + TP_BYTES, target, at + 1)
    target.setUint32(offsetAt, this.baseOffset / 2 ** 32)
    target.setUint32(offsetAt + 4, this.baseOffset)
    return at + EXTENT_KEY_BYTES
  }

  /** @returns where the value ends */
  putValue(target: DataView, start: number): number {
    const { source } = this
    target.setUint8(start, ROW_VERSION)
    let at = copyWords(source, this.numbersAt, this.numbersEnd, target, start + 1)
    at = copyWords(source, this.objectAt, this.objectEnd, target, at)
    at = putVarint(target, at, this.logBytes)
    return putVarint(target, at, this.logExtents)
  }
}

/** @returns where the copy ends in `target` */
function copyWords(
  source: DataView,
  from: number,
  end: number,
  target: DataView,
  at: number,
): number {
  const length = end - from
  for (let i = 0; i < length; i += 4) target.setInt32(at + i, source.getInt32(from + i, true), true)
  return at + length
}
