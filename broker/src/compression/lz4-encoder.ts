/**
 * Writes a frame of LZ4 (lz4.ts) that all consumers read. The encoders of npm are native, or break
 * the rules for the end of a block.
 */
import { CONTINUED, IS_STORED, LAST_BYTES, LAST_LITERALS, lz4Header, MATCH_MIN } from './lz4.ts'

const BLOCK_BYTES = 4 * 1024 * 1024
const HEADER = lz4Header(Uint8Array.of(0, 0x70))
const DISTANCE_MAX = 65_535
const HASH_BITS = 16
/** After each 2^6 places without a match, the search takes longer steps. */
const HURRY_BITS = 6

export function encodeLz4(input: Buffer): Buffer {
  const pieces = [HEADER]
  for (let at = 0; at < input.length; at += BLOCK_BYTES) {
    const plain = input.subarray(at, at + BLOCK_BYTES)
    const block = encodeBlock(plain)
    const isStored = block.length >= plain.length
    const word = Buffer.alloc(4)
    word.writeUInt32LE(isStored ? IS_STORED + plain.length : block.length)
    pieces.push(word, isStored ? plain : block)
  }
  return Buffer.concat([...pieces, Buffer.alloc(4)])
}

function encodeBlock(input: Buffer): Buffer {
  const block = new Block(input)
  const words = new DataView(input.buffer, input.byteOffset, input.length)
  /** By the hash of four bytes: where they were last. */
  const places = new Int32Array(2 ** HASH_BITS)
  let literalsAt = 0
  for (let at = 1, misses = 0; at <= input.length - LAST_BYTES; ) {
    const word = words.getInt32(at, true)
    const hash = Math.imul(word, 0x9e3779b1) >>> (32 - HASH_BITS)
    const distance = at - places[hash]
    places[hash] = at
    if (distance > DISTANCE_MAX || words.getInt32(at - distance, true) !== word) {
      at += 1 + (misses++ >> HURRY_BITS)
      continue
    }
    let end = at + MATCH_MIN
    while (end < input.length - LAST_LITERALS && input[end] === input[end - distance]) end++
    while (at > literalsAt && at > distance && input[at - 1] === input[at - 1 - distance]) at--
    block.addLiterals(literalsAt, at, end - at - MATCH_MIN)
    block.addCopy(distance, end - at - MATCH_MIN)
    at = literalsAt = end
    misses = 0
  }
  block.addLiterals(literalsAt, input.length, 0)
  return block.bytes
}

class Block {
  readonly #input: Buffer
  readonly #bytes: Buffer
  #length = 0

  constructor(input: Buffer) {
    this.#input = input
    this.#bytes = Buffer.allocUnsafe(input.length + Math.ceil(input.length / 255) + 16)
  }

  get bytes(): Buffer {
    return this.#bytes.subarray(0, this.#length)
  }

  /** Begins a sequence. @param copyCount the length of its copy beyond the least one */
  addLiterals(from: number, to: number, copyCount: number): void {
    const count = to - from
    this.#bytes[this.#length++] = (Math.min(count, CONTINUED) << 4) | Math.min(copyCount, CONTINUED)
    this.#continue(count)
    for (let at = from; at < to; at++) this.#bytes[this.#length++] = this.#input[at]
  }

  addCopy(distance: number, copyCount: number): void {
    this.#length = this.#bytes.writeUInt16LE(distance, this.#length)
    this.#continue(copyCount)
  }

  #continue(count: number): void {
    for (let left = count - CONTINUED; left >= 0; left -= 255) {
      this.#bytes[this.#length++] = Math.min(left, 255)
    }
  }
}
