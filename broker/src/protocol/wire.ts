/**
 * Reads and writes the types of Kafka's protocol. Numbers are big-endian. Offsets, producer ids and
 * timestamps are int64 on the wire and numbers here: beyond 2^53 they are rounded.
 */
import { NoRoomError } from '../base/effort.ts'

/** What a client has sent is no valid message: its connection is closed. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError'
}

const TWO_32 = 2 ** 32
const TWO_63 = 2 ** 63
const INT64_MAX = 2n ** 63n - 1n
/**
 * Of all arrays of a message. An element can be one byte on the wire, and is an object here: a
 * request must not take a hundred times its size.
 */
const ELEMENTS_MAX = 1_000_000
/** The limit of a string in a message, also in flexible versions. Rows may have longer ones. */
export const STRING_BYTES_MAX = 32_767
/** A byte that is no UTF-8 is read as U+FFFD, which has three. */
const GROWTH_MAX = 3
/** A text is as much work as one element for each 2^7 of its bytes. */
const TEXT_SHIFT = 7

/** Reads one message. Bytes that it returns are views on the message. */
export class WireReader {
  readonly bytes: Buffer
  at: number
  readonly end: number
  /** The elements of the arrays that were read, and their limit. */
  elementCount = 0
  elementsMax: number = ELEMENTS_MAX
  /** Beyond so much work, NoRoomError is thrown: the message is to be read in steps. */
  workMax: number = Number.POSITIVE_INFINITY
  /** In elements. Long texts and tagged fields count too. */
  work = 0
  stringBytesMax: number = Number.POSITIVE_INFINITY

  constructor(bytes: Buffer, at = 0, end: number = bytes.length) {
    this.bytes = bytes
    this.at = at
    this.end = end
  }

  get remaining(): number {
    return this.end - this.at
  }

  /** Moves over `length` bytes, and returns where they begin. */
  skip(length: number): number {
    const { at } = this
    if (length < 0 || length > this.end - at) {
      throw new ProtocolError(`a field of ${length} bytes goes beyond the end of its message`)
    }
    this.at = at + length
    return at
  }

  int8(): number {
    return this.bytes.readInt8(this.skip(1))
  }

  int16(): number {
    return this.bytes.readInt16BE(this.skip(2))
  }

  int32(): number {
    return this.bytes.readInt32BE(this.skip(4))
  }

  int64(): number {
    const at = this.skip(8)
    return this.bytes.readInt32BE(at) * TWO_32 + this.bytes.readUInt32BE(at + 4)
  }

  float64(): number {
    return this.bytes.readDoubleBE(this.skip(8))
  }

  /** An unsigned varint of at most 32 bits. */
  varint(): number {
    let value = 0
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = this.bytes[this.skip(1)]
      value += (byte & 0x7f) * 2 ** shift
      if (byte < 0x80) return value
    }
    throw new ProtocolError('a varint has more than five bytes')
  }

  /** A varint with a sign, as records have them. */
  signedVarint(): number {
    const bits = this.varint()
    return (bits >>> 1) ^ -(bits & 1)
  }

  /** Checks the length of an array before it is read. */
  elements(count: number): void {
    this.elementCount += count
    if (count > this.remaining || this.elementCount > this.elementsMax) {
      const limit = `a message has at most ${this.elementsMax} in all its arrays`
      throw new ProtocolError(`an array of ${count} elements is too long: ${limit}`)
    }
  }

  /** @throws NoRoomError */
  spend(elements: number): void {
    this.work += elements
    if (this.work > this.workMax) throw new NoRoomError()
  }

  /** @throws ProtocolError for a text that could not be sent back */
  text(length: number): string {
    const at = this.skip(length)
    const max = this.stringBytesMax
    if (length > max) throw new ProtocolError(`a string has ${length} bytes, more than ${max}`)
    this.spend(length >> TEXT_SHIFT)
    const text = this.bytes.toString('utf8', at, at + length)
    if (GROWTH_MAX * length <= max || Buffer.byteLength(text) <= max) return text
    throw new ProtocolError(`a string is no UTF-8, and would have more than ${max} bytes as such`)
  }

  raw(length: number): Buffer {
    const at = this.skip(length)
    return this.bytes.subarray(at, at + length)
  }
}

/** Bytes from this length on are not copied: the chunk list has them as they are. */
const LENT_BYTES_MIN = 1024
/** The first chunk is small, as most rows and answers are. Each next one is four times as large. */
const CHUNK_BYTES = 256
const CHUNK_BYTES_MAX = 64 * 1024

/** Writes one message as a list of chunks. Never change large values before they are sent. */
export class WireWriter {
  /** The first error code in the message; 0: it has none. */
  errorCode = 0
  /** As those of WireReader. */
  workMax: number = Number.POSITIVE_INFINITY
  work = 0
  readonly #stringBytesMax: number
  readonly #chunks: Uint8Array[] = []
  #bytes: Buffer = Buffer.allocUnsafe(CHUNK_BYTES)
  /** Where the part of #bytes begins that is not among the chunks yet. */
  #from = 0
  #at = 0
  /** Of all chunks. */
  #length = 0

  /**
   * @param stringBytesMax longer strings are cut. Answers need that: they quote requests, and have
   *   strings that earlier releases have stored without a limit
   */
  constructor(stringBytesMax: number = Number.POSITIVE_INFINITY) {
    this.#stringBytesMax = stringBytesMax
  }

  /** A writer with the same limit, for a part whose length comes before it. */
  inner(): WireWriter {
    return new WireWriter(this.#stringBytesMax)
  }

  get length(): number {
    return this.#length + this.#at - this.#from
  }

  /** @throws NoRoomError */
  spend(elements: number): void {
    this.work += elements
    if (this.work > this.workMax) throw new NoRoomError()
  }

  #reserve(length: number): number {
    if (this.#at + length > this.#bytes.length) {
      this.#cut()
      const size = Math.min(4 * this.#bytes.length, CHUNK_BYTES_MAX)
      this.#bytes = Buffer.allocUnsafe(Math.max(size, length))
      this.#from = 0
      this.#at = 0
    }
    const at = this.#at
    this.#at = at + length
    return at
  }

  #cut(): void {
    if (this.#at === this.#from) return
    this.#chunks.push(this.#bytes.subarray(this.#from, this.#at))
    this.#length += this.#at - this.#from
    this.#from = this.#at
  }

  int8(value: number): void {
    const at = this.#reserve(1)
    this.#bytes.writeInt8(value, at)
  }

  int16(value: number): void {
    const at = this.#reserve(2)
    this.#bytes.writeInt16BE(value, at)
  }

  int32(value: number): void {
    const at = this.#reserve(4)
    this.#bytes.writeInt32BE(value, at)
  }

  int64(value: number): void {
    const at = this.#reserve(8)
    // The greatest int64 is read as 2^63, the nearest number.
    if (value >= TWO_63) {
      this.#bytes.writeBigInt64BE(INT64_MAX, at)
      return
    }
    this.#bytes.writeInt32BE(Math.floor(value / TWO_32), at)
    this.#bytes.writeUInt32BE(value >>> 0, at + 4)
  }

  float64(value: number): void {
    const at = this.#reserve(8)
    this.#bytes.writeDoubleBE(value, at)
  }

  varint(value: number): void {
    let left = value
    while (left >= 0x80) {
      const at = this.#reserve(1)
      this.#bytes[at] = (left % 0x80) | 0x80
      left = Math.floor(left / 0x80)
    }
    const at = this.#reserve(1)
    this.#bytes[at] = left
  }

  uuid(value: string): void {
    const at = this.#reserve(16)
    // The buffer is not zeroed: after a short write, its old bytes would reach the client.
    const written = this.#bytes.write(value.replaceAll('-', ''), at, 16, 'hex')
    if (written < 16) throw new Error(`${JSON.stringify(value)} is no uuid`)
  }

  /** The bytes of a text, or of those of its first characters that are within the limit. */
  lengthOf(value: string): number {
    const length = Buffer.byteLength(value)
    if (length <= this.#stringBytesMax) return length
    return Buffer.allocUnsafe(this.#stringBytesMax).write(value)
  }

  text(value: string, length: number): void {
    this.spend(length >> TEXT_SHIFT)
    const at = this.#reserve(length)
    this.#bytes.write(value, at, length, 'utf8')
  }

  raw(value: Uint8Array): void {
    if (value.length < LENT_BYTES_MIN) {
      const at = this.#reserve(value.length)
      this.#bytes.set(value, at)
      return
    }
    this.#cut()
    this.#chunks.push(value)
    this.#length += value.length
  }

  /** All that was written. The writer must not be used again. */
  take(): Uint8Array[] {
    this.#cut()
    return this.#chunks
  }

  /**
   * All that was written, as a frame: its first four bytes, which must be an int32, become the
   * number of those that follow. The writer must not be used again.
   */
  takeFrame(): Uint8Array[] {
    const chunks = this.take()
    ;(chunks[0] as Buffer).writeInt32BE(this.#length - 4)
    return chunks
  }
}
