/**
 * Writes the varints of ByteWriter four bytes at a time, for code that runs for each extent of a
 * commit. A loop over single bytes mispredicts its last branch whenever the lengths vary.
 */
import { ENDS } from './located-extent.ts'

/** The room that a varint needs. Up to three bytes behind its end are overwritten. */
export const VARINT_BYTES_MAX = 8
/** Smaller numbers fit into one word. */
const WORD_LIMIT = 268_435_456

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
