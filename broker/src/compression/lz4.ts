/**
 * Decodes a frame of LZ4. Unlike the decoders of npm it notices all damage, and stops at a limit.
 * Numbers are little-endian; the flags tell which of the fields in brackets are there.
 *
 *   frame   u32 magic | u8 flags | u8 block size | [u64 decoded length] | u8 checksum of these |
 *           blocks | u32 0 | [u32 checksum of the decoded bytes]
 *   block   u32 length, with the highest bit set if it is not compressed | bytes | [u32 checksum]
 */
import { xxh32 } from 'waymark/internal'
import type { Flaws } from './flaws.ts'
import { DamageError, expectUpTo, Output } from './output.ts'

const MAGIC = 0x184d2204
const HEADER_BYTES_MIN = 7

/** Bits of the flags. Those of the mask must be version 1, without a dictionary. */
const FIXED_MASK = 0xc3
const FIXED = 0x40
const HAS_INDEPENDENT_BLOCKS = 0x20
const HAS_BLOCK_CHECKSUMS = 0x10
const HAS_LENGTH = 0x08
const HAS_CHECKSUM = 0x04

export const IS_STORED = 0x8000_0000
/** A length in a token that is continued in further bytes. */
export const CONTINUED = 15
export const MATCH_MIN = 4
/** A block with copies ends with so many literals, and no copy begins in so many last bytes. */
export const LAST_LITERALS = 5
export const LAST_BYTES = 12
/** The longest run of decodeShortSequences(), and the bytes that it moves in one step. */
const SHORT_RUN = 128
const STEP_BYTES = 16
/** A short sequence reads fewer bytes of the input than this, its steps included. */
const SHORT_SEQUENCE_BYTES = SHORT_RUN + STEP_BYTES
const LATE_COPY = 'a copy is too near the end of its block'

/** The header of a frame with independent blocks. @param fields from the flags to the checksum */
export function lz4Header(fields: Uint8Array): Buffer {
  const header = Buffer.alloc(4 + fields.length + 1)
  header.writeUInt32LE(MAGIC)
  header.set(fields, 4)
  header[4] |= FIXED | HAS_INDEPENDENT_BLOCKS
  header[header.length - 1] = headerSum(header.subarray(4, -1))
  return header
}

function headerSum(fields: Buffer): number {
  return (xxh32(fields) >> 8) & 0xff
}

export function decodeLz4(input: Buffer, sizeBytesMax: number, flaws: Flaws): Buffer {
  expectUpTo(HEADER_BYTES_MIN, input.length)
  const flags = input[4]
  const sizeCode = input[5]
  const isKnown = (flags & FIXED_MASK) === FIXED && (sizeCode & 0xcf) === 0x40
  if (input.readUInt32LE(0) !== MAGIC || !isKnown) throw new DamageError('it is no frame of LZ4')
  const blockBytesMax = 1 << (8 + 2 * (sizeCode >> 4))
  let at = flags & HAS_LENGTH ? 14 : 6
  const fields = input.subarray(4, at)
  if (input[at++] !== headerSum(fields)) {
    throw new DamageError('the checksum of its header is wrong')
  }
  // Java reads no dependent blocks. Kafka refuses them, but `lz4js` writes nothing else.
  const isDependent = (flags & HAS_INDEPENDENT_BLOCKS) === 0
  if (isDependent) flaws.header = lz4Header(fields)

  const output = new Output(input, sizeBytesMax)
  for (;;) {
    expectUpTo(at + 4, input.length)
    const word = input.readUInt32LE(at)
    at += 4
    if (word === 0) break
    const count = word & ~IS_STORED
    const before = output.length
    expectUpTo(at + count, input.length)
    if (!isDependent) output.floor = before
    else if (before > 0) flaws.isUnusual = true
    if (word >= IS_STORED) output.literal(at, count)
    else {
      const lastCopyAt = decodeBlock(input, at, at + count, output, flaws)
      // Decoders notice this only at the end of their buffer, and `lz4js` disregards it.
      if (lastCopyAt >= 0 && output.length - lastCopyAt < LAST_BYTES) flaws.isUnusual = true
      if (!isDependent && lastCopyAt - before > blockBytesMax - LAST_BYTES) flaws.fault = LATE_COPY
    }
    if (output.length === before) flaws.fault = 'a block is empty'
    if (Math.max(count, output.length - before) > blockBytesMax) {
      throw new DamageError('a block is larger than its frame allows')
    }
    at += count
    if (flags & HAS_BLOCK_CHECKSUMS) at = checkSum(input, at, input.subarray(at - count, at))
  }
  if (flags & HAS_CHECKSUM) at = checkSum(input, at, output.view())
  // A length of 0 stands for an unknown one.
  const length = flags & HAS_LENGTH ? Number(input.readBigUInt64LE(6)) : 0
  if (at < input.length || (length !== 0 && length !== output.length)) {
    throw new DamageError('the frame is not as long as it says')
  }
  if (flags & HAS_LENGTH && length === 0) flaws.isUnusual = true
  return output.view()
}

/** @returns where the checksum at `at` ends */
function checkSum(input: Buffer, at: number, covered: Buffer): number {
  expectUpTo(at + 4, input.length)
  if (input.readUInt32LE(at) !== xxh32(covered)) throw new DamageError('a checksum is wrong')
  return at + 4
}

/**
 * Each sequence is a token, literals and a copy. The last one has no copy.
 * @returns where the last copy begins in the output; -1: there is none
 */
function decodeBlock(
  input: Buffer,
  from: number,
  end: number,
  output: Output,
  flaws: Flaws,
): number {
  output.copyAt = -1
  for (let at = from; ; ) {
    at = output.hasLoops
      ? output.decodePlain('lz4', at, end)
      : decodeShortSequences(at, end, output)
    expectUpTo(at + 1, end)
    const token = input[at++]
    let count = token >> 4
    for (let byte = count === CONTINUED ? 255 : 0; byte === 255; count += byte) {
      expectUpTo(at + 1, end)
      byte = input[at++]
    }
    expectUpTo(at + count, end)
    if (count > 0) output.literal(at, count)
    at += count
    if (at === end) {
      // Go's decoder looks at the length of the copy that does not follow.
      if ((token & CONTINUED) !== 0) flaws.isUnusual = true
      if (output.copyAt >= 0 && count < LAST_LITERALS) flaws.fault = LATE_COPY
      return output.copyAt
    }

    expectUpTo(at + 2, end)
    const distance = input[at] | (input[at + 1] << 8)
    at += 2
    count = token & CONTINUED
    for (let byte = count === CONTINUED ? 255 : 0; byte === 255; count += byte) {
      expectUpTo(at + 1, end)
      byte = input[at++]
    }
    output.repeat(distance, count + MATCH_MIN)
  }
}

/**
 * Where the loops cannot run, decodes the common sequences: short, without an overlap within a
 * word, and far from the ends of the block and of the output's room. It refuses nothing:
 * decodeBlock() judges all others.
 * @returns where the first other sequence begins
 */
function decodeShortSequences(from: number, end: number, output: Output): number {
  const { inputWords: input, words, floor } = output
  const atMax = end - SHORT_SEQUENCE_BYTES
  const lengthMax = output.room - 2 * SHORT_SEQUENCE_BYTES
  let { length, copyAt } = output
  let at = from
  while (at < atMax && length < lengthMax) {
    const token = input.getUint8(at)
    let next = (at + 1) | 0
    let literals = token >> 4
    if (literals === CONTINUED) literals += input.getUint8(next++)
    if (literals > SHORT_RUN) break
    moveSteps(input, next, words, length, literals)
    next = (next + literals + 2) | 0
    const distance = input.getUint16(next - 2, true)
    let count = (token & CONTINUED) + MATCH_MIN
    if (count === CONTINUED + MATCH_MIN) count += input.getUint8(next++)
    const to = (length + literals) | 0
    if (count > SHORT_RUN || distance < 4 || to - distance < floor) break
    moveSteps(words, to - distance, words, to, count)
    copyAt = to
    length = (to + count) | 0
    at = next
  }
  output.length = length
  output.copyAt = copyAt
  return at
}

/** Moves at least `count` bytes. Most runs take one step, so the branch is seldom mispredicted. */
function moveSteps(
  source: DataView,
  from: number,
  target: DataView,
  to: number,
  count: number,
): void {
  let i = 0
  do {
    const a = (from + i) | 0
    const b = (to + i) | 0
    target.setInt32(b, source.getInt32(a, true), true)
    target.setInt32((b + 4) | 0, source.getInt32((a + 4) | 0, true), true)
    target.setInt32((b + 8) | 0, source.getInt32((a + 8) | 0, true), true)
    target.setInt32((b + 12) | 0, source.getInt32((a + 12) | 0, true), true)
    i = (i + STEP_BYTES) | 0
  } while (i < count)
}
