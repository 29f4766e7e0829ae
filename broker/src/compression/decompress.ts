/** Decompresses the records of a batch. Time and memory are in proportion to the limit, at most. */
import { Flaws } from './flaws.ts'
import { decodeGzip } from './gzip.ts'
import { decodeLz4 } from './lz4.ts'
import { decodeSnappy } from './snappy.ts'
import { decodeZstd } from './zstd.ts'

/** The numbers that a batch's attributes have. */
export const CODEC = { NONE: 0, GZIP: 1, SNAPPY: 2, LZ4: 3, ZSTD: 4 } as const

/** By these numbers. */
const DECODERS = [(input: Buffer): Buffer => input, decodeGzip, decodeSnappy, decodeLz4, decodeZstd]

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
