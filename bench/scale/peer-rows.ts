/**
 * Extents as rows of a peer, with the fields and about the size of Waymark's rows. A key is the
 * topic, the partition and the last offset, so the first row at or after an offset is its extent.
 */
import type { ExtentLocation } from '../../src/index.ts'
import { formatUuid } from '../harness/measured-store.ts'
import type { Row } from '../store/support/rows.ts'
import {
  baseOffsetOf,
  noiseOf,
  OBJECT_PARTITIONS,
  sizeOf,
  TOPIC_ID,
  timestampOf,
} from './extents.ts'

const KEY_BYTES = 28
const PARTITION_AT = 16
/** The low half of the offset's eight bytes. */
const OFFSET_AT = 24
const VALUE_BYTES = 44
/** Where writeRow() puts the fields of a value. */
const AT = { timestamp: 4, position: 10, size: 13, id: 15, footer: 31, objectSize: 34 } as const
const EXTENT_BYTES = 30_000

export function newKey(): Buffer {
  const key = Buffer.alloc(KEY_BYTES)
  key.write(TOPIC_ID.replaceAll('-', ''), 'hex')
  return key
}

export function writeKey(key: Buffer, partition: number, offset: number): Buffer {
  key.writeUInt32BE(partition, PARTITION_AT)
  key.writeUInt32BE(offset, OFFSET_AT)
  return key
}

/** Rows to overwrite with writeRow(). New rows for each batch would take longer than the puts. */
export function newRows(count: number): Row[] {
  const newRow = (): Row => ({ type: 'put', key: newKey(), value: Buffer.alloc(VALUE_BYTES) })
  return Array.from({ length: count }, newRow)
}

/** The value begins with the base offset, in four bytes. */
export function writeRow({ key, value }: Row, partition: number, index: number): void {
  writeKey(key, partition, baseOffsetOf(partition, index + 1) - 1)
  const timestamp = timestampOf(partition, index)
  const object = noiseOf(-Math.ceil((partition + 1) / OBJECT_PARTITIONS), index)
  const footerPosition = OBJECT_PARTITIONS * EXTENT_BYTES + (object & 0xffff)
  const position = (partition % OBJECT_PARTITIONS) * EXTENT_BYTES + (object >> 16)
  let at = value.writeUInt32BE(baseOffsetOf(partition, index), 0)
  at = value.writeUIntBE(timestamp, at, 6)
  at = value.writeUIntBE(position, at, 3)
  at = value.writeUInt16BE(sizeOf(partition, index), at)
  // The object's id is a UUID of version 7: a time, a counter and random bits.
  at = value.writeUIntBE(timestampOf(0, index - (index % 64)), at, 6)
  at = value.writeUInt16BE(0x7000 + (index % 64), at)
  at = value.writeUInt32BE(object, at)
  at = value.writeUInt32BE(noiseOf(object, index), at)
  at = value.writeUIntBE(footerPosition, at, 3)
  at = value.writeUIntBE(footerPosition + 2400, at, 3)
  // The bytes and the extents of the partition up to this extent.
  at = value.writeUInt32BE((baseOffsetOf(partition, index + 1) * 301) >>> 0, at)
  value.writeUIntBE(index + 1, at, 3)
}

/** Decodes all that a lookup of Waymark returns, except for the last offset, which is in the key. */
export function extentOf(value: Uint8Array): ExtentLocation {
  return {
    baseOffset: u32(value, 0),
    lastOffset: 0,
    maxTimestamp: timestampIn(value),
    position: u24(value, AT.position),
    sizeBytes: sizeIn(value),
    objectId: formatUuid(value, AT.id),
    footerPosition: u24(value, AT.footer),
    objectSizeBytes: u24(value, AT.objectSize),
  }
}

/** @param at the start of a key */
export function lastOffsetIn(bytes: Uint8Array, at: number): number {
  return u32(bytes, at + OFFSET_AT)
}

export function timestampIn(value: Uint8Array): number {
  return u24(value, AT.timestamp) * 2 ** 24 + u24(value, AT.timestamp + 3)
}

export function sizeIn(value: Uint8Array): number {
  return (value[AT.size] << 8) | value[AT.size + 1]
}

function u24(bytes: Uint8Array, at: number): number {
  return (bytes[at] << 16) | (bytes[at + 1] << 8) | bytes[at + 2]
}

function u32(bytes: Uint8Array, at: number): number {
  return u24(bytes, at) * 256 + bytes[at + 3]
}
