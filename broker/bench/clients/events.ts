/** Events of a web shop in JSON, which compress about as real ones do, and batches of them. */
import zlib from 'node:zlib'
import { Random } from '../../../bench/harness/random.ts'
import { CODEC } from '../../src/compression/decompress.ts'
import { encodeLz4 } from '../../src/compression/lz4-encoder.ts'
import { batchBytes } from '../../test/batches.ts'
import { COMPRESSED, type Codec, framedSnappy, outputOf } from '../../test/compressors.ts'

const TYPES = ['page_view', 'search', 'add_to_cart', 'checkout', 'payment', 'review']
const COUNTRIES = ['DE', 'US', 'BR', 'IN', 'JP', 'FR', 'NG', 'GB']
const AGENTS = ['Firefox/141.0 (X11; Linux)', 'Chrome/139.0 (Windows NT)', 'Safari/18.6 (iPhone)']
const FIRST_TIME = 1_750_000_000_000
const JAVA_BLOCK_BYTES = 32 * 1024

export const CODECS = {
  none: [CODEC.NONE, records => records],
  lz4: [CODEC.LZ4, encodeLz4],
  /** One block, as librdkafka writes it. */
  snappy: COMPRESSED.snappy,
  'framed snappy': [CODEC.SNAPPY, records => framedSnappy(records, JAVA_BLOCK_BYTES)],
  zstd: [CODEC.ZSTD, compressZstd],
  gzip: [CODEC.GZIP, zlib.gzipSync],
} satisfies Record<string, Codec>

export type CodecName = keyof typeof CODECS

export interface EventBatch {
  readonly bytes: Buffer
  readonly events: number
  /** The bytes of the events before compression. */
  readonly eventBytes: number
}

/** The event with this number, about 300 bytes: the same in every run. */
export function eventOf(number: number): string {
  const random = new Random(Math.imul(number + 1, 0x9e3779b1) || 1)
  const pick = (some: readonly string[]): string => some[random.below(some.length)]
  const hex = (): string => random.below(2 ** 32).toString(16)
  return JSON.stringify({
    id: `${hex()}-${hex()}-${hex()}`,
    type: pick(TYPES),
    time: new Date(FIRST_TIME + 7 * number).toISOString(),
    user: { id: random.below(1_000_000), session: hex(), country: pick(COUNTRIES) },
    url: `https://shop.example/catalog/${random.below(40)}/items/${random.below(20_000)}`,
    agent: pick(AGENTS),
    cents: random.below(50_000),
    durationMs: random.below(3000),
  })
}

/** Batches of different sizes, from a half to one and a half times `events`. */
export function eventBatches(codec: CodecName, count: number, events: number): EventBatch[] {
  let next = 0
  return Array.from({ length: count }, (_, i) => {
    const length = Math.ceil(events * (0.5 + i / count))
    next += length
    return eventBatch(codec, next - length, length)
  })
}

/** @param first the number of its first event */
export function eventBatch(codec: CodecName, first: number, events: number): EventBatch {
  const values = Array.from({ length: events }, (_, i) => eventOf(first + i))
  const timestamps = values.map(() => Date.now())
  return {
    bytes: batchBytes({ timestamps, values, codec: CODECS[codec] }),
    events,
    eventBytes: values.reduce((sum, value) => sum + value.length, 0),
  }
}

function compressZstd(records: Buffer): Buffer {
  const { zstdCompressSync } = zlib as { zstdCompressSync?: (bytes: Buffer) => Buffer }
  const frame = zstdCompressSync?.(records) ?? outputOf('zstd', ['-3', '--no-check'], records)
  if (frame === undefined) throw new Error('zstd needs Node 22.15, or the program zstd')
  return frame
}
