/**
 * The limits of zstd that only a decoder of streams enforces, such as Java's. Ours has all its
 * output in memory, and ignores the window of a frame. Numbers are little-endian.
 *
 *   frame       u32 magic | u8 flags | [u8 window] | [dictionary id] | [decoded length] | blocks |
 *               [u32 checksum]
 *   block       u24 (length << 3 | kind << 1 | is the last) | bytes
 *   skippable   u32 another magic | u32 length | bytes
 */
import type { Flaws } from './flaws.ts'

const MAGIC = 0xfd2fb528
const WINDOW_AT = 5
/** Bits of the flags. A single segment has no window: its decoded length stands for that. */
const IS_SINGLE_SEGMENT = 0x20
const HAS_CHECKSUM = 0x04
/** By the two lowest bits of the flags, and by the two highest. */
const DICTIONARY_BYTES = [0, 1, 2, 4]
const LENGTH_BYTES = [0, 2, 4, 8]

/** Kinds of blocks. A run has one byte, which is repeated. */
const RUN = 1
const COMPRESSED = 2

const WINDOW_BITS_MIN = 10
/** The default limit of the reference decoder. */
export const WINDOW_BYTES_MAX: number = 128 * 1024 * 1024
const BLOCK_BYTES_MAX = 128 * 1024
const LARGE_BLOCK = 'a block is larger than its frame allows'

interface Frame {
  readonly end: number
  readonly windowBytes: number
  /** The most bytes that its blocks may decode to. */
  readonly decodedBytesMax: number
  readonly hasCopies: boolean
}

/** Gives the first frame a window of at least `windowBytes`, in place. */
export function openWindow(input: Buffer, windowBytes: number): void {
  const hasWindow =
    input.length > WINDOW_AT && input.readUInt32LE(0) === MAGIC && !(input[4] & IS_SINGLE_SEGMENT)
  if (hasWindow) input[WINDOW_AT] = windowCodeFor(windowBytes)
}

/**
 * @param input was decoded without an error, so its fields are all there
 * @param isStream a decoder of streams has read it, so no block is above BLOCK_BYTES_MAX
 */
export function findFlaws(
  input: Buffer,
  decodedBytes: number,
  isStream: boolean,
  flaws: Flaws,
): void {
  let decodedBytesMax = 0
  for (let at = 0; at < input.length; ) {
    if (input.readUInt32LE(at) !== MAGIC) {
      flaws.isUnusual = true
      at += 8 + input.readUInt32LE(at + 4)
      continue
    }
    const frame = frameAt(input, at, flaws)
    // Node's decoder, which clients for Node use, stops after the first frame.
    if (at > 0) flaws.isUnusual = true
    else if (frame.hasCopies && decodedBytes > frame.windowBytes) widen(input, decodedBytes, flaws)
    decodedBytesMax += frame.decodedBytesMax
    at = frame.end
  }
  if (decodedBytes > decodedBytesMax) flaws.fault = LARGE_BLOCK
  // Records that are compressed again lose their blocks.
  if (!isStream && !flaws.isUnusual && decodedBytes <= WINDOW_BYTES_MAX) flaws.fault ??= LARGE_BLOCK
}

function frameAt(input: Buffer, from: number, flaws: Flaws): Frame {
  const flags = input[from + 4]
  const isSingle = (flags & IS_SINGLE_SEGMENT) !== 0
  const lengthAt = from + WINDOW_AT + (isSingle ? 0 : 1) + DICTIONARY_BYTES[flags & 3]
  const lengthBytes = LENGTH_BYTES[flags >> 6] || (isSingle ? 1 : 0)
  const windowBytes = isSingle
    ? input.readUIntLE(lengthAt, Math.min(lengthBytes, 6)) + (lengthBytes === 2 ? 256 : 0)
    : windowOf(input[from + WINDOW_AT])
  if (windowBytes > WINDOW_BYTES_MAX) {
    flaws.fault = `its window has ${windowBytes} bytes, more than ${WINDOW_BYTES_MAX}`
  }
  const blockBytesMax = Math.min(windowBytes, BLOCK_BYTES_MAX)
  let at = lengthAt + lengthBytes
  let decodedBytesMax = 0
  let hasCopies = false
  for (let head = 0; (head & 1) === 0; ) {
    head = input.readUIntLE(at, 3)
    const [length, kind] = [head >> 3, (head >> 1) & 3]
    if (length > blockBytesMax) flaws.fault = LARGE_BLOCK
    hasCopies ||= kind === COMPRESSED
    decodedBytesMax += kind === COMPRESSED ? blockBytesMax : length
    at += 3 + (kind === RUN ? 1 : length)
  }
  return { end: flags & HAS_CHECKSUM ? at + 4 : at, windowBytes, decodedBytesMax, hasCopies }
}

function windowOf(code: number): number {
  return 2 ** (WINDOW_BITS_MIN + (code >> 3)) * (1 + (code & 7) / 8)
}

function windowCodeFor(sizeBytes: number): number {
  let code = 8 * Math.max(0, 31 - Math.clz32(sizeBytes) - WINDOW_BITS_MIN)
  while (windowOf(code) < sizeBytes) code++
  return code
}

/** Our decoder does not tell whether a copy reaches beyond the window. In a wider one, none can. */
function widen(input: Buffer, decodedBytes: number, flaws: Flaws): void {
  if (decodedBytes > WINDOW_BYTES_MAX) {
    flaws.isUnusual = true
    return
  }
  const header = Buffer.from(input.subarray(0, WINDOW_AT + 1))
  header[WINDOW_AT] = windowCodeFor(decodedBytes)
  flaws.header = header
}
