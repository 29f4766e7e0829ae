/** Batches of LZ4 and snappy that depend on a seed alone, most of them damaged, and their verdicts. */
import { createHash } from 'node:crypto'
import snappy from 'snappyjs'
import { Random } from '../../../../test/support/random.ts'
import { CODEC, decompress } from '../../../src/compression/decompress.ts'
import { Flaws } from '../../../src/compression/flaws.ts'
import { encodeLz4 } from '../../../src/compression/lz4-encoder.ts'
import { DamageError, TooLargeError } from '../../../src/compression/output.ts'
import { RecordChecks, RecordsError, type TopicLimits } from '../../../src/log/record-checks.ts'
import { KafkaError } from '../../../src/protocol/errors.ts'
import { BATCH_HEADER_BYTES, checkBatch } from '../../../src/protocol/record-batch.ts'
import { batchBytes, varint } from '../../batches.ts'
import { COMPRESSED, type Codec, framedSnappy } from '../../compressors.ts'
import { type Mutation, mutated } from '../../mutations.ts'

export const NOW = 1_800_000_000_000
export const NO_LIMITS: TopicLimits = {
  ...{ maxMessageBytes: 2 ** 30, maxDecompressedBytes: 2 ** 31 - 9 },
  ...{ isCompacted: false, isLogAppendTime: false },
  ...{ pastMsMax: Number.POSITIVE_INFINITY, futureMsMax: Number.POSITIVE_INFINITY },
}

const CODECS: readonly Codec[] = [
  [CODEC.LZ4, encodeLz4],
  [CODEC.LZ4, encodeLz4],
  COMPRESSED.lz4,
  COMPRESSED.snappy,
  [CODEC.SNAPPY, records => framedSnappy(records, 3000)],
  [CODEC.SNAPPY, wideSnappy],
]
const KINDS = ['flip', 'flip', 'replace', 'replace', 'insert', 'remove', 'cut'] as const
const EDGES = [0, 1, 2, 0x0f, 0x7f, 0x80, 0xf0, 0xfc, 0xff]
/** Varints of one to six bytes, and no time at all. */
const TIME_DELTAS = [20, 5000, 2 ** 19, 2 ** 26, 2 ** 27, 2 ** 35, NOW + 1]
/** Each record is written here first: a buffer for each field would take most of a test's time. */
const BODY = new Uint8Array(16_384)

export interface Sample {
  readonly bytes: Buffer
  /** The same batch without its damage. */
  readonly intact: Buffer
  readonly limits: TopicLimits
  readonly requestBytesMax: number
}

export function sampleOf(seed: number): Sample {
  const random = new Random(seed)
  const oneIn = (count: number): boolean => random.below(count) === 0
  const [codec, compress] = pick(random, CODECS)
  // A few fill more than one window, and more than the first room.
  const count = 1 + random.below(oneIn(50) ? 2500 : 25)
  const records = recordsOf(random, count)
  const payload = compress(records)
  const timestamps = [NOW]
  const batchOf = (bytes: Uint8Array): Buffer =>
    batchBytes({ timestamps, count, codec: [codec, () => bytes] })
  const damaged = oneIn(2) ? compress(mutate(random, records)) : mutate(random, payload)
  const limits = {
    ...{ ...NO_LIMITS, isCompacted: oneIn(5), isLogAppendTime: oneIn(10) },
    ...(oneIn(10) && { maxDecompressedBytes: 1 + random.below(3000) }),
    ...(oneIn(4) && { pastMsMax: 15 + random.below(8) }),
    ...(oneIn(4) && { futureMsMax: 15 + random.below(8) }),
  }
  const tight = oneIn(2) ? records.length - random.below(3) : 1 + random.below(records.length)
  const requestBytesMax = oneIn(8) ? tight : 2 ** 24
  return { bytes: batchOf(damaged), intact: batchOf(payload), limits, requestBytesMax }
}

/** All that the broker learns of a batch, as a text: its records and flaws, then its verdict. */
export function verdictOf({ bytes, limits, requestBytesMax }: Omit<Sample, 'intact'>): string {
  const decoded = outcomeOf(() => {
    const flaws = new Flaws()
    const payload = bytes.subarray(BATCH_HEADER_BYTES)
    const records = decompress(bytes[22] & 7, payload, requestBytesMax, flaws)
    return `${digestOf(records)} ${JSON.stringify(flaws)}`
  })
  return `${decoded}; ${admitted({ bytes, limits, requestBytesMax })}`
}

/** The verdict alone, after one decoding. */
export function admitted({ bytes, limits, requestBytesMax }: Omit<Sample, 'intact'>): string {
  return outcomeOf(() => {
    const batch = checkBatch(Buffer.from(bytes), limits.maxMessageBytes)
    return `taken ${digestOf(new RecordChecks(requestBytesMax, NOW).admit(batch, limits).bytes)}`
  })
}

function outcomeOf(work: () => string): string {
  try {
    return work()
  } catch (error) {
    if (error instanceof RecordsError) return `${error} ${JSON.stringify(error.culprits)}`
    if (error instanceof KafkaError) return `${error} (${error.code})`
    if (error instanceof DamageError || error instanceof TooLargeError) return String(error)
    throw error
  }
}

function digestOf(bytes: Buffer): string {
  return createHash('sha1').update(bytes).digest('base64')
}

function pick<T>(random: Random, items: readonly T[]): T {
  return items[random.below(items.length)]
}

function mutate(random: Random, input: Uint8Array): Buffer {
  const mutations = Array.from({ length: random.below(3) }, (): Mutation => {
    // The ends of blocks and of records have rules of their own.
    const back = random.below(random.below(4) === 0 ? Math.min(16, input.length) : input.length)
    const byte = (): number => (random.below(2) === 0 ? pick(random, EDGES) : random.below(256))
    const bytes = Uint8Array.from({ length: 1 + random.below(3) }, byte)
    return { kind: pick(random, KINDS), at: input.length - 1 - back, bytes }
  })
  return mutated(input, mutations)
}

function recordsOf(random: Random, count: number): Buffer {
  const reach = random.below(2) === 0 ? TIME_DELTAS[0] : pick(random, TIME_DELTAS)
  const nullKeysIn = pick(random, [1, 20, 10_000])
  const texts = Array.from({ length: 12 }, () => textOf(random))
  let size = 0
  const writeVarint = (value: number): void => {
    let left = value < 0 ? -2 * value - 1 : 2 * value
    for (; left >= 0x80; left = Math.floor(left / 0x80)) BODY[size++] = (left % 0x80) | 0x80
    BODY[size++] = left
  }
  const writeField = (nullsIn: number): void => {
    if (random.below(nullsIn) === 0) {
      writeVarint(-1)
      return
    }
    const text = random.below(3) === 0 ? textOf(random) : pick(random, texts)
    writeVarint(text.length)
    BODY.set(text, size)
    size += text.length
  }
  const records = Array.from({ length: count }, (_, i) => {
    const delta = random.below(8) === 0 ? -reach : random.below(2 * reach) - reach + 1
    const headers = random.below(4) === 0 ? random.below(4) : 0
    size = 0
    // The attributes come first.
    for (const value of [0, delta, i]) writeVarint(value)
    writeField(nullKeysIn)
    writeField(10)
    writeVarint(headers)
    for (let header = 0; header < headers; header++) {
      writeField(200)
      writeField(4)
    }
    return Buffer.concat([varint(size), BODY.subarray(0, size)])
  })
  return Buffer.concat(records)
}

/** Noise, or a pattern that is repeated: literals and copies of all lengths and distances. */
function textOf(random: Random): Uint8Array {
  const length = random.below(random.below(8) === 0 ? 1200 : 70)
  const period = 1 + (random.below(2) === 0 ? length : random.below(40))
  const text = Buffer.allocUnsafe(length)
  // A write past the end has no effect.
  for (let i = 0; i < period; i++) text[i] = random.next()
  for (let i = period; i < length; i++) text[i] = text[i - period]
  return text
}

/** Snappy with the forms that encoders seldom write: wide lengths of literals, wide distances. */
function wideSnappy(records: Buffer): Buffer {
  const block = snappy.compress(records)
  let at = block.findIndex(byte => byte < 0x80) + 1
  const pieces = [block.subarray(0, at)]
  while (at < block.length) {
    const [kind, size] = [block[at] & 3, block[at] >> 2]
    const head = Buffer.alloc(5)
    if (kind === 0) {
      const width = Math.max(0, size - 59)
      const last = width === 0 ? size : block.readUIntLE(at + 1, width)
      const wider = Math.max(width, 1 + (at % 4))
      head.writeUInt32LE(last, head.writeUInt8((59 + wider) << 2))
      at += 1 + width
      pieces.push(head.subarray(0, 1 + wider), block.subarray(at, at + last + 1))
      at += last + 1
    } else {
      head.writeUInt16LE(
        kind === 2 ? block.readUInt16LE(at + 1) : 0,
        head.writeUInt8(block[at] | 3),
      )
      pieces.push(kind === 2 ? head : block.subarray(at, at + 2))
      at += kind + 1
    }
  }
  return Buffer.concat(pieces)
}
