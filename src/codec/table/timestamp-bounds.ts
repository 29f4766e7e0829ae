/**
 * The least and the greatest timestamp of each block, as two f64 (docs/inside/formats.md,
 * "Tables"). For a block without timestamps they are +Infinity and -Infinity.
 */
import { ByteWriter } from '../bytes.ts'
import { corruption } from '../errors.ts'

/** Two f64. */
const LINE_BYTES = 16

export class TimestampBoundsBuilder {
  readonly #out = new ByteWriter(1024)
  readonly #line = new Float64Array(2)
  readonly #lineBytes = new Uint8Array(this.#line.buffer)
  #least = Infinity
  #greatest = -Infinity

  get sizeBytes(): number {
    return this.#out.length
  }

  /** Adds the timestamp, a safe integer, of a row of the current block. */
  add(timestamp: number): void {
    if (timestamp < this.#least) this.#least = timestamp
    if (timestamp > this.#greatest) this.#greatest = timestamp
  }

  finishBlock(): void {
    this.#line[0] = this.#least
    this.#line[1] = this.#greatest
    this.#out.raw(this.#lineBytes)
    this.#least = Infinity
    this.#greatest = -Infinity
  }

  /** Returns the section, a view of the builder's memory. */
  finish(): Uint8Array {
    return this.#out.view()
  }
}

/** Returns two numbers for each block. @throws CORRUPTION */
export function decodeTimestampBounds(section: Uint8Array, blockCount: number): Float64Array {
  if (section.length !== blockCount * LINE_BYTES) {
    throw corruption(`timestamps of ${blockCount} blocks in ${section.length} bytes`)
  }
  const view = new DataView(section.buffer, section.byteOffset, section.length)
  const pairs = new Float64Array(blockCount * 2)
  for (let i = 0; i < pairs.length; i++) pairs[i] = view.getFloat64(i * 8, true)
  for (let i = 0; i < pairs.length; i += 2) {
    if (!isBounds(pairs[i], pairs[i + 1])) {
      throw corruption(`timestamps from ${pairs[i]} to ${pairs[i + 1]} in block ${i / 2}`)
    }
  }
  return pairs
}

function isBounds(least: number, greatest: number): boolean {
  if (least === Infinity) return greatest === -Infinity
  return Number.isSafeInteger(least) && Number.isSafeInteger(greatest) && least <= greatest
}
