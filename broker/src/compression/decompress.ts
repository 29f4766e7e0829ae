/** Decompresses the records of a batch. Time and memory are in proportion to the limit, at most. */
import { type Effort, NoRoomError } from '../base/effort.ts'
import { Flaws } from './flaws.ts'
import { decodeGzip } from './gzip.ts'
import { decodeLz4 } from './lz4.ts'
import { TooLargeError } from './output.ts'
import { decodeSnappy } from './snappy.ts'
import { decodeZstd } from './zstd.ts'

/** The numbers that a batch's attributes have. */
export const CODEC = { NONE: 0, GZIP: 1, SNAPPY: 2, LZ4: 3, ZSTD: 4 } as const

/** By these numbers. */
const DECODERS = [(input: Buffer): Buffer => input, decodeGzip, decodeSnappy, decodeLz4, decodeZstd]
/** The effort of each decoder's start, and of a byte of its input: a few can ask for new tables. */
const START_EFFORT = [0, 16_384, 2048, 2048, 16_384]
const INPUT_EFFORT = [0, 4, 1, 1, 4]

/**
 * @param sizeBytesMax of the result, from 1 on; it does not hold for what is not compressed
 * @param flaws is filled in
 * @returns bytes that the next call may overwrite
 * @throws DamageError, TooLargeError
 */
export function decompress(
  codec: number,
  input: Buffer,
  sizeBytesMax: number,
  flaws: Flaws = new Flaws(),
): Buffer {
  return DECODERS[codec](input, sizeBytesMax, flaws)
}

/**
 * As decompress(). The caller spends the effort for the result.
 * @throws NoRoomError, and as decompress()
 */
export function decompressWithin(
  effort: Effort,
  { compression: codec, payload }: { readonly compression: number; readonly payload: Buffer },
  sizeBytesMax: number,
  flaws?: Flaws,
): Buffer {
  effort.spend((START_EFFORT[codec] ?? 0) + (INPUT_EFFORT[codec] ?? 0) * payload.length)
  const roomBytes = Math.min(sizeBytesMax, effort.roomBytes)
  try {
    return decompress(codec, payload, roomBytes, flaws)
  } catch (error) {
    if (error instanceof TooLargeError && roomBytes < sizeBytesMax) throw new NoRoomError()
    // A decoder that fails may have done all the work that it was allowed.
    effort.spend(roomBytes)
    throw error
  }
}
