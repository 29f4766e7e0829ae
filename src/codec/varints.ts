/**
 * Writes and reads the varints of bytes.ts four bytes at a time, for code that runs for each extent
 * of a commit. A loop over single bytes mispredicts its last branch whenever the lengths vary.
 */
import type { ByteReader } from './bytes.ts'
import { corruption } from './errors.ts'
import { bitsOf, ENDS } from './located-extent.ts'

/** The room that a varint needs. Up to three bytes behind its end are overwritten. */
export const VARINT_BYTES_MAX = 8
/** Smaller numbers fit into one word. */
const WORD_LIMIT = 268_435_456
/** The second word of a safe integer is below this. */
const HIGH_LIMIT = 33_554_432
const DECODED_MIN = 256

/** @param value an integer from 0 to 2^53 - 1 @returns where the varint ends */
export function putVarint(view: DataView, start: number, value: number): number {
  let at = start
  let word = spread(value | 0)
  if (value >= WORD_LIMIT) {
    view.setInt32(at, word | ENDS, true)
    at += 4
    word = spread((value / WORD_LIMIT) | 0)
  }
  const unusedBits = Math.clz32(word | 1) & 24
  view.setInt32(at, word | (0x808080 >>> unusedBits), true)
  return at + 4 - (unusedBits >>> 3)
}

/** Writes `numbers[from, to)`. @returns where the last varint ends */
export function putVarints(
  view: DataView,
  start: number,
  numbers: Float64Array,
  from: number,
  to: number,
): number {
  let at = start
  for (let i = from; i < to; i++) at = putVarint(view, at, numbers[i])
  return at
}

/** Spreads the low 28 bits over four bytes, seven in each. */
function spread(bits: number): number {
  const halves = (bits & 0x3fff) | ((bits & 0xfffc000) << 2)
  return (halves & 0x007f007f) | ((halves & 0x3f803f80) << 1)
}

/** A list of decoded varints. It grows as needed, and then replaces both arrays. */
export class DecodedVarints {
  numbers: Float64Array = new Float64Array(DECODED_MIN)
  /** Where each varint ends in its bytes. */
  ends: Int32Array = new Int32Array(DECODED_MIN)
  length = 0

  /**
   * Appends the reader's next `count` varints.
   * @param view of the reader's bytes, with VARINT_BYTES_MAX more bytes behind its end
   * @returns the last number of the list
   * @throws CORRUPTION
   */
  read(reader: ByteReader, view: DataView, count: number): number {
    const { end } = reader
    let at = reader.position
    if (count > end - at) throw badVarint(reader, at)
    const length = this.length + (count | 0)
    if (length > this.numbers.length) this.#grow(2 * length)
    const { numbers, ends } = this
    for (let i = this.length; i < length; i++) {
      const start = at
      const first = view.getInt32(at, true)
      let stops = ~first & ENDS
      if (stops !== 0) numbers[i] = bitsOf(first & (stops ^ (stops - 1)))
      else {
        at += 4
        const second = view.getInt32(at, true)
        stops = ~second & ENDS
        const high = bitsOf(second & (stops ^ (stops - 1)))
        if (stops === 0 || high >= HIGH_LIMIT) throw badVarint(reader, start)
        numbers[i] = high * WORD_LIMIT + bitsOf(first)
      }
      at += 4 - (Math.clz32(stops & -stops) >>> 3)
      if (at > end) throw badVarint(reader, start)
      ends[i] = at
    }
    reader.position = at
    this.length = length
    return numbers[length - 1]
  }

  #grow(capacity: number): void {
    const { numbers, ends } = this
    this.numbers = new Float64Array(capacity)
    this.numbers.set(numbers)
    this.ends = new Int32Array(capacity)
    this.ends.set(ends)
  }
}

/** @throws CORRUPTION */
export function skipVarints(reader: ByteReader, count: number): void {
  const { bytes, position, end } = reader
  let at = position
  for (let left = count; left > 0 && at <= end; at++) left -= (bytes[at] >> 7) ^ 1
  reader.need(at - position)
}

function badVarint({ what }: ByteReader, offset: number): Error {
  return corruption(`${what} holds a bad varint at ${offset}`, { offset })
}
