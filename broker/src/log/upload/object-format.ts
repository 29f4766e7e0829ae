/**
 * The objects that the broker puts into the bucket (docs/inside/broker.md): the record batches of
 * one shard, grouped by partition, then a footer that says which offsets they are. Batches carry
 * their true offsets, so every object describes itself.
 *
 *   batches | footer: (16 topic id | u32 partition | u64 base offset | u64 last offset |
 *     u64 max timestamp | u64 position | u64 size) for each extent | u64 XXH64 of these |
 *     u32 extents | u32 magic, whose last byte is the version
 *
 * The checksum does not cover the version. So every version has an odd number of one bits (1, 2, 4,
 * 7, ...), and a flipped bit cannot make one of another.
 */

import { MetastoreError, type TopicPartition } from 'waymark'
import { unknownVersion, xxh64 } from 'waymark/internal'
import { atOnce, type Walk } from '../../base/in-slices.ts'
import { int64At, putInt64 } from '../../protocol/record-batch.ts'

const VERSION = 1
const MAGIC = 0x574d4b00 + VERSION
export const FOOTER_EXTENT_BYTES = 60
const END_BYTES = 16

/** Offsets of a partition that lie together in one object. */
export interface ObjectExtent {
  topicPartition: TopicPartition
  baseOffset: number
  lastOffset: number
  /** Milliseconds since the epoch. */
  maxTimestamp: number
  /** The bytes are [position, position + sizeBytes) of the object. */
  position: number
  sizeBytes: number
}

export function footerBytesOf(extents: number): number {
  return extents * FOOTER_EXTENT_BYTES + END_BYTES
}

export function encodeFooter(extents: readonly ObjectExtent[]): Buffer {
  return atOnce(encodingFooter(extents))
}

export function* encodingFooter(extents: readonly ObjectExtent[]): Walk<Buffer> {
  const extentBytes = extents.length * FOOTER_EXTENT_BYTES
  const bytes = Buffer.alloc(footerBytesOf(extents.length))
  let lastTopicId: string | undefined
  for (let at = 0; at < extentBytes; at += FOOTER_EXTENT_BYTES) {
    const extent = extents[at / FOOTER_EXTENT_BYTES]
    const { topicId, partition } = extent.topicPartition
    const before = at - FOOTER_EXTENT_BYTES
    if (topicId === lastTopicId) bytes.copyWithin(at, before, before + 16)
    else bytes.write(topicId.replaceAll('-', ''), at, 'hex')
    lastTopicId = topicId
    bytes.writeUInt32BE(partition, at + 16)
    putInt64(bytes, at + 20, extent.baseOffset)
    putInt64(bytes, at + 28, extent.lastOffset)
    putInt64(bytes, at + 36, extent.maxTimestamp)
    putInt64(bytes, at + 44, extent.position)
    putInt64(bytes, at + 52, extent.sizeBytes)
    yield
  }
  bytes.writeBigUInt64BE(xxh64(bytes.subarray(0, extentBytes)), extentBytes)
  bytes.writeUInt32BE(extents.length, extentBytes + 8)
  bytes.writeUInt32BE(MAGIC, extentBytes + 12)
  return bytes
}

/**
 * The extents of an object.
 * @param bytes the object, or its end with the whole footer
 * @throws NEWER_FORMAT; CORRUPTION when it has no footer, or a damaged one
 */
export function decodeFooter(bytes: Buffer): ObjectExtent[] {
  return [...extentsIn(bytes)]
}

/** As decodeFooter(), and it throws at once. But each extent is decoded when it is taken. */
export function extentsIn(bytes: Buffer): Iterable<ObjectExtent> {
  const end = bytes.length - END_BYTES
  const magic = end < 0 ? 0 : bytes.readUInt32BE(end + 12)
  if (magic >>> 8 !== MAGIC >>> 8) throw damaged('the object has no footer')
  if (!hasOddParity(magic & 0xff)) throw damaged('the version in the footer is corrupt')
  if (magic !== MAGIC) throw unknownVersion('object footer', magic & 0xff, VERSION)
  const count = bytes.readUInt32BE(end + 8)
  const start = end - count * FOOTER_EXTENT_BYTES
  const isWhole = start >= 0 && xxh64(bytes.subarray(start, end)) === bytes.readBigUInt64BE(end)
  if (!isWhole) throw damaged('the footer of the object is corrupt')
  return decoding(bytes.subarray(start, end))
}

function* decoding(bytes: Buffer): Generator<ObjectExtent> {
  let [lastHex, topicId] = ['', '']
  for (let at = 0; at < bytes.length; at += FOOTER_EXTENT_BYTES) {
    const hex = bytes.toString('hex', at, at + 16)
    if (hex !== lastHex) topicId = hex.replace(/(.{8})(.{4})(.{4})(.{4})(.{12})/, '$1-$2-$3-$4-$5')
    lastHex = hex
    yield {
      topicPartition: { topicId, partition: bytes.readUInt32BE(at + 16) },
      baseOffset: int64At(bytes, at + 20),
      lastOffset: int64At(bytes, at + 28),
      maxTimestamp: int64At(bytes, at + 36),
      position: int64At(bytes, at + 44),
      sizeBytes: int64At(bytes, at + 52),
    }
  }
}

function hasOddParity(byte: number): boolean {
  return byte.toString(2).replaceAll('0', '').length % 2 === 1
}

function damaged(message: string): MetastoreError {
  return new MetastoreError('CORRUPTION', message, { details: {} })
}
