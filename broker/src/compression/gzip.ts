/**
 * Decodes gzip. All consumers read one member with a plain header. librdkafka reads no second
 * member, and Go's decoder takes neither bytes behind the last one nor a long name in a header.
 */
import { gunzipSync } from 'node:zlib'
import type { Flaws } from './flaws.ts'
import { DamageError, TooLargeError } from './output.ts'

const CHUNK_BYTES_MIN = 1024
const CHUNK_BYTES_MAX = 4 * 1024 * 1024
const FLAGS_AT = 3
/**
 * The end of an empty member, and the magic of the next. Records that do not compress may have
 * these bytes too, and are then compressed again in vain.
 */
const AFTER_EMPTY = Buffer.from('00000000000000001f8b08', 'hex')

/** The result of gunzipSync() with `info`, which @types/node does not declare. */
interface Decoded {
  readonly buffer: Buffer
  readonly engine: { readonly bytesWritten: number }
}

export function decodeGzip(input: Buffer, sizeBytesMax: number, flaws: Flaws): Buffer {
  // gzip ends with its decoded length. With a byte more than that, one chunk takes all.
  const told = input.length < 4 ? 0 : input.readUInt32LE(input.length - 4)
  const wanted = Math.min(told, sizeBytesMax) + 1
  const chunkSize = Math.min(Math.max(wanted, CHUNK_BYTES_MIN), CHUNK_BYTES_MAX)
  const options = { chunkSize, maxOutputLength: Math.min(sizeBytesMax, 2 ** 31), info: true }
  try {
    const { buffer, engine } = gunzipSync(input, options) as unknown as Decoded
    const isLastAll = engine.bytesWritten === input.length && buffer.length === told
    if (!isLastAll || input[FLAGS_AT] !== 0 || input.includes(AFTER_EMPTY)) flaws.isUnusual = true
    return buffer
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code === 'ERR_BUFFER_TOO_LARGE') throw new TooLargeError()
    throw code?.startsWith('Z_') ? new DamageError(message) : error
  }
}
