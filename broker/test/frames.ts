/** Batches with hand-made frames of each codec, and what the broker does with them. */

import { createHash } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import lz4 from 'lz4js'
import snappy from 'snappyjs'
import { xxh32 } from 'waymark/internal'
import { batchBytes, type NewBatch } from './batches.ts'
import { framedSnappy } from './compressors.ts'

export interface Frame {
  readonly name: string
  /** mended: it is stored with other bytes than it was sent with. */
  readonly fate: 'kept' | 'mended' | 'refused'
  /** Apache Kafka takes it if the broker refuses it, or the other way round. */
  readonly differs: boolean
  /** This field belongs to the batch's only record. */
  readonly value: string
  batch(rest?: NewBatch): Buffer
}

const KIB = 1024
const RUN = 'a'.repeat(100)
const NOTHING = Buffer.alloc(0)
const DIFFERS = { differs: true } as const

type Pack = (records: Buffer) => Uint8Array
type Row = [string, Frame['fate'], Pack, { differs?: boolean; value?: string }?]

function framesOf(title: string, codec: number, rows: readonly Row[]): Frame[] {
  return rows.map(([name, fate, pack, { differs = false, value = RUN } = {}]) => ({
    name: `${title}: ${name}`,
    fate,
    differs,
    value,
    batch: rest => batchBytes({ ...rest, values: [value], codec: [codec, pack] }),
  }))
}

/** @param parts a text is hexadecimal */
function joined(...parts: readonly (string | Uint8Array)[]): Buffer {
  return Buffer.concat(parts.map(part => (typeof part === 'string' ? hex(part) : part)))
}

function hex(text: string): Buffer {
  return Buffer.from(text, 'hex')
}

function littleEndian(value: number, sizeBytes = 4): Buffer {
  const bytes = Buffer.alloc(sizeBytes)
  bytes.writeUIntLE(value, 0, Math.min(sizeBytes, 6))
  return bytes
}

/** Text without repetitions. */
export function noise(length: number, seed = ''): string {
  return createHash('shake128', { outputLength: length })
    .update(seed)
    .digest('base64')
    .slice(0, length)
}

function inHalves(pack: Pack): Pack {
  return records => joined(pack(records.subarray(0, 50)), pack(records.subarray(50)))
}

function withBytes(pack: Pack, at: number, text: string): Pack {
  return records => {
    const bytes = Buffer.from(pack(records))
    bytes.set(hex(text), at < 0 ? bytes.length + at : at)
    return bytes
  }
}

// ---------------------------------------------------------------- gzip and snappy

function namedGzip(records: Buffer): Buffer {
  const name = Buffer.from(`${'n'.repeat(600)}\0`)
  return joined('1f8b0808000000000003', name, gzipSync(records).subarray(10))
}

const GZIP = framesOf('gzip', 1, [
  ['one member', 'kept', gzipSync],
  ['stored blocks', 'kept', records => gzipSync(records, { level: 0 })],
  ['two members', 'mended', inHalves(gzipSync)],
  ['an empty member first', 'mended', records => joined(gzipSync(NOTHING), gzipSync(records))],
  ['an empty member last', 'mended', records => joined(gzipSync(records), gzipSync(NOTHING))],
  ['zeros behind', 'mended', records => joined(gzipSync(records), '0000')],
  [
    'its length again behind',
    'mended',
    records => joined(gzipSync(records), '00', littleEndian(records.length)),
  ],
  ['a long name', 'mended', namedGzip],
  ['a wrong checksum', 'refused', withBytes(gzipSync, -8, '01020304')],
  ['a wrong length', 'refused', withBytes(gzipSync, -4, '01000000')],
  ['no end', 'refused', records => gzipSync(records).subarray(0, -8)],
])

const SNAPPY = framesOf('snappy', 2, [
  ['one block', 'kept', snappy.compress],
  ['framed', 'kept', framedSnappy],
  [
    'an empty block',
    'kept',
    records => {
      const framed = framedSnappy(records)
      return joined(framed.subarray(0, 16), '0000000100', framed.subarray(16))
    },
  ],
  [
    'wide lengths and distances',
    'kept',
    // 109 bytes: 20 literals, a copy of 64 bytes, and 25 literals.
    records =>
      joined('ed00fc13000000', records.subarray(0, 20), 'ff0100000060', records.subarray(84)),
  ],
  ['joined streams', 'mended', inHalves(framedSnappy)],
  ['versions in the wrong byte order', 'mended', withBytes(framedSnappy, 8, '0100000001000000')],
  ['version 0', 'mended', withBytes(framedSnappy, 8, '00000000')],
  ['a wrong length', 'refused', withBytes(snappy.compress, 0, '70')],
  ['bytes behind a block', 'refused', records => joined(snappy.compress(records), '0000')],
  ['bytes behind a stream', 'refused', records => joined(framedSnappy(records), '00'), DIFFERS],
])

// ---------------------------------------------------------------- LZ4

/** @param fields the flags, the greatest size of a block, and what the flags announce */
function lz4Frame(fields: string, ...blocks: readonly (string | Buffer)[]): Buffer {
  const sum = Buffer.of(xxh32(hex(fields)) >> 8)
  return joined('04224d18', fields, sum, ...blocks, '00000000')
}

function stored(bytes: Buffer): Buffer {
  return joined(littleEndian(2 ** 31 + bytes.length), bytes)
}

function storedLz4(records: Buffer): Buffer {
  return lz4Frame('6040', stored(records))
}

/** A block of literals, a copy of the last of them, and `last` literals. */
function copying(bytes: Buffer, copied: number, last: number, unused = 0): Buffer {
  const more = (count: number): Buffer =>
    count < 15
      ? NOTHING
      : joined(Buffer.alloc(Math.floor((count - 15) / 255), 255), Buffer.of((count - 15) % 255))
  const first = bytes.length - copied - last
  const block = joined(
    ...[Buffer.of(16 * Math.min(first, 15) + Math.min(copied - 4, 15)), more(first)],
    ...[bytes.subarray(0, first), '0100', more(copied - 4)],
    ...[Buffer.of(16 * last + unused), bytes.subarray(first + copied)],
  )
  return joined(littleEndian(block.length), block)
}

/** The second block begins with a copy from the first. */
function linked(records: Buffer): Buffer {
  const block = joined(
    '0f0100',
    Buffer.of(records.length - 50 - 19 - 5),
    '50',
    records.subarray(-5),
  )
  return joined(stored(records.subarray(0, 50)), littleEndian(block.length), block)
}

/** A full block of 64 KiB whose last copy begins 9 bytes before its end. */
function fullLz4(records: Buffer): Buffer {
  // The first copy keeps the block below its limit.
  const block = joined(
    ...['ff05', records.subarray(0, 20), '0100', Buffer.alloc(256, 255), Buffer.of(208)],
    ...['00010050', records.subarray(20, 25)],
  )
  return lz4Frame('6040', littleEndian(block.length), block, stored(records.subarray(64 * KIB)))
}

const LARGE = { value: 'a'.repeat(70 * KIB) }

const LZ4 = framesOf('LZ4', 3, [
  ['a stored block', 'kept', storedLz4],
  ['a copy as late as it may be', 'kept', records => lz4Frame('6040', copying(records, 7, 5))],
  [
    'a length and all checksums',
    'kept',
    records => {
      const [length, sum] = [littleEndian(records.length, 8), littleEndian(xxh32(records))]
      return joined(lz4Frame(`7c40${length.toString('hex')}`, stored(records), sum), sum)
    },
  ],
  ['of lz4js', 'mended', lz4.compress, DIFFERS],
  [
    'of lz4js, with a late copy',
    'mended',
    lz4.compress,
    { ...DIFFERS, value: 'abcdefg-abcdefg+-+' },
  ],
  [
    'of lz4js, with copies between blocks',
    'mended',
    lz4.compress,
    { ...DIFFERS, value: noise(40 * KIB).repeat(110) },
  ],
  ['dependent blocks', 'mended', records => lz4Frame('4040', linked(records)), DIFFERS],
  ['a late copy', 'mended', records => lz4Frame('6040', copying(records, 4, 5))],
  ['a last token with a copy', 'mended', records => lz4Frame('6040', copying(records, 50, 5, 1))],
  ['the length 0', 'mended', records => lz4Frame('68400000000000000000', stored(records))],
  ['a late copy in a full block', 'refused', fullLz4, LARGE],
  ['one last literal', 'refused', records => lz4Frame('6040', copying(records, 50, 1))],
  ['four last literals', 'refused', records => lz4Frame('6040', copying(records, 10, 4))],
  ['an empty stored block', 'refused', records => lz4Frame('6040', '00000080', stored(records))],
  ['an empty block', 'refused', records => lz4Frame('6040', '0100000000', stored(records))],
  ['a copy between independent blocks', 'refused', records => lz4Frame('6040', linked(records))],
  ['too large a block', 'refused', storedLz4, LARGE],
  ['a dictionary', 'refused', records => lz4Frame('614001000000', stored(records))],
  ['a wrong checksum of the header', 'refused', withBytes(storedLz4, 6, '00')],
  [
    'a wrong checksum of a block',
    'refused',
    records => lz4Frame('7040', stored(records), '01020304'),
  ],
  ['two frames', 'refused', inHalves(storedLz4)],
  ['a skippable frame', 'refused', records => joined('502a4d1800000000', storedLz4(records))],
  ['bytes behind', 'refused', records => joined(storedLz4(records), '00'), DIFFERS],
  [
    'a wrong length',
    'refused',
    records => lz4Frame('68400100000000000000', stored(records)),
    DIFFERS,
  ],
  [
    'a wrong checksum of all',
    'refused',
    records => joined(lz4Frame('6440', stored(records)), '01020304'),
    DIFFERS,
  ],
])

// ---------------------------------------------------------------- zstd

function zstdBlock(bytes: Buffer, isLast: boolean, isCompressed = false): Buffer {
  return joined(littleEndian(8 * bytes.length + (isCompressed ? 4 : 0) + Number(isLast), 3), bytes)
}

/** @param fields the flags and what they announce; by default a window of 1 KiB */
function rawZstd(fields = '0000'): Pack {
  return records => joined('28b52ffd', fields, zstdBlock(records, true))
}

/**
 * A window of 1 KiB, raw blocks, and before the last byte a block with one copy.
 * @param copied 515 to 1026 bytes
 */
function copyingZstd(distance: number, copied: number): Pack {
  return records => {
    const first = records.subarray(0, -copied - 1)
    const blocks = Array.from({ length: Math.ceil(first.length / KIB) }, (_, i) =>
      zstdBlock(first.subarray(i * KIB, (i + 1) * KIB), false),
    )
    // No literals, and one sequence whose three codes are runs. Then their further bits.
    const codes = joined('00015400', Buffer.of(Math.floor(Math.log2(distance + 3)), 45))
    const bits = (distance + 3) * 512 + copied - 515
    const copy = joined(codes, littleEndian(bits, Math.floor(Math.log2(bits) / 8) + 1))
    const last = zstdBlock(records.subarray(-1), true)
    return joined('28b52ffd0000', ...blocks, zstdBlock(copy, false, true), last)
  }
}

/**
 * Raw blocks around compressed ones, each of which repeats the last byte so many times.
 * @param fields as for rawZstd(), by the length of the records
 * @param sizes each 3 to 34, or 65 539 to 131 074
 */
function repeatingZstd(fields: (length: number) => Buffer, ...sizes: number[]): Pack {
  // As in copyingZstd(). The distance is 1, and a long copy has 16 further bits.
  const blockOf = (size: number): Buffer =>
    size <= 34
      ? joined('000154', Buffer.of(0, 2, size - 3, 4))
      : joined('000154', Buffer.of(0, 2, 52), littleEndian(4 * 65_536 + size - 65_539, 3))
  return records => {
    const first = records.subarray(0, -sizes.reduce((sum, size) => sum + size) - 1)
    const blocks = sizes.map(size => zstdBlock(blockOf(size), false, true))
    const last = zstdBlock(records.subarray(-1), true)
    return joined('28b52ffd', fields(records.length), zstdBlock(first, false), ...blocks, last)
  }
}

const WINDOWS = {
  'a window of 2 MiB': () => joined('0058'),
  'a window of 128 KiB': () => joined('0038'),
  'a single segment': (length: number) => joined('a0', littleEndian(length, 4)),
}
const fullAmongSmall = (window: keyof typeof WINDOWS, excess: number): Pack =>
  repeatingZstd(WINDOWS[window], 10, 10, 128 * KIB + excess, 10)
const REPEATED = { value: 'a'.repeat(129 * KIB) }

const SKIPPABLE = '502a4d18020000000102'
const FAR = { value: noise(8 * KIB) + noise(8 * KIB).slice(0, 600) }
const WIDE = { value: 'a'.repeat(2 * KIB) }

const ZSTD = framesOf('zstd', 4, [
  ['a raw block', 'kept', rawZstd()],
  ['a single segment', 'kept', rawZstd('206d')],
  ['a window of 128 MiB', 'kept', rawZstd('0088')],
  ['a copy', 'kept', copyingZstd(5, 600), { value: 'a'.repeat(700) }],
  ['more than its window', 'mended', copyingZstd(5, 600), WIDE],
  ['a copy from beyond its window', 'mended', copyingZstd(8 * KIB, 600), { ...FAR, ...DIFFERS }],
  ['two frames', 'mended', inHalves(rawZstd())],
  ['a skippable frame first', 'mended', records => joined(SKIPPABLE, rawZstd()(records))],
  ['a skippable frame last', 'mended', records => joined(rawZstd()(records), SKIPPABLE)],
  ['a window of 144 MiB', 'refused', rawZstd('0089')],
  [
    'a second frame with such a window',
    'refused',
    records => joined(rawZstd()(records), rawZstd('0089')(NOTHING)),
  ],
  ['a block larger than the window', 'refused', rawZstd(), WIDE],
  ['a block that grows beyond the window', 'refused', copyingZstd(5, 1026), WIDE],
  ['a full block among small ones', 'kept', fullAmongSmall('a window of 2 MiB', 0), REPEATED],
  ['such blocks in one segment', 'kept', fullAmongSmall('a single segment', 0), REPEATED],
  ['one byte more among small blocks', 'refused', fullAmongSmall('a window of 2 MiB', 1), REPEATED],
  ['one byte more in one segment', 'refused', fullAmongSmall('a single segment', 1), REPEATED],
  ['one byte more than the window', 'refused', fullAmongSmall('a window of 128 KiB', 1), REPEATED],
  ['a dictionary', 'refused', rawZstd('010007')],
  ['a wrong length', 'refused', rawZstd('2070')],
  ['a wrong checksum', 'refused', records => joined(rawZstd('0400')(records), '01020304')],
  ['bytes behind', 'refused', records => joined(rawZstd()(records), '0102030405060708')],
])

export const FRAMES: readonly Frame[] = [...GZIP, ...SNAPPY, ...LZ4, ...ZSTD]
