/**
 * Writes records as the batches of a producer, and reads the records of stored batches. The formats
 * are in protocol/record-batch.ts and protocol/record-reader.ts.
 */

import { decompress } from '../compression/decompress.ts'
import { fieldsAt } from '../log/read/record-filter.ts'
import type { CheckedRecord } from '../options/topic-options.ts'
import { crc32c } from '../protocol/crc32c.ts'
import { BATCH_HEADER_BYTES, putInt64, type RecordBatch } from '../protocol/record-batch.ts'
import { RecordReader } from '../protocol/record-reader.ts'
import { WireWriter } from '../protocol/wire.ts'
import type { StoredRecord } from './types.ts'

const NULL = -1
const MAGIC = 2
const NO_ATTRIBUTES = 0
/** The base offset and the length, which does not count them. */
const UNCOUNTED_BYTES = 12
const CRC_AT = 17
/** The producer's id, its epoch and the first sequence number lie together. */
const PRODUCER_AT = 43
const PRODUCER_BYTES = 8 + 2 + 4
/** A record's length, timestamp delta and offset delta, at their longest. */
const RECORD_HEAD_BYTES_MAX = 5 + 8 + 3

/** No batch grows by more than this when it takes the record. */
export function recordBytesMax(record: CheckedRecord): number {
  return RECORD_HEAD_BYTES_MAX + contentBytes(record)
}

/** @param now the timestamp of records that have none */
export function encodeBatch(records: readonly CheckedRecord[], now: number): Buffer {
  const times = records.map(({ timestamp }) => timestamp ?? now)
  const first = times.reduce((a, b) => Math.min(a, b))
  const sizes = records.map(
    (record, i) => signedBytes(times[i] - first) + signedBytes(i) + contentBytes(record),
  )
  const sizeBytes = sizes.reduce((sum, size) => sum + signedBytes(size) + size, BATCH_HEADER_BYTES)
  const bytes = Buffer.allocUnsafeSlow(sizeBytes)
  let at = BATCH_HEADER_BYTES
  records.forEach(({ key, value, headers }, i) => {
    at = putSigned(bytes, at, sizes[i])
    bytes[at++] = NO_ATTRIBUTES
    at = putSigned(bytes, at, times[i] - first)
    at = putSigned(bytes, at, i)
    at = putField(bytes, at, key)
    at = putField(bytes, at, value)
    at = putSigned(bytes, at, headers.length)
    for (const header of headers) for (const field of header) at = putField(bytes, at, field)
  })
  const header = new WireWriter()
  header.int64(0)
  header.int32(sizeBytes - UNCOUNTED_BYTES)
  header.int32(NULL)
  header.int8(MAGIC)
  header.int32(0)
  header.int16(NO_ATTRIBUTES)
  header.int32(records.length - 1)
  header.int64(first)
  header.int64(times.reduce((a, b) => Math.max(a, b)))
  // The producer's id, epoch and sequence: it is not idempotent.
  header.int64(NULL)
  header.int16(NULL)
  header.int32(NULL)
  header.int32(records.length)
  bytes.set(header.take()[0])
  return withChecksum(bytes)
}

/** A copy of a batch, as the first one of an idempotent producer. */
export function asIdempotent(batch: Buffer, producerId: number): Buffer {
  const bytes = Buffer.allocUnsafeSlow(batch.length)
  bytes.set(batch)
  bytes.fill(0, PRODUCER_AT, PRODUCER_AT + PRODUCER_BYTES)
  putInt64(bytes, PRODUCER_AT, producerId)
  return withChecksum(bytes)
}

function withChecksum(bytes: Buffer): Buffer {
  bytes.writeUInt32BE(crc32c(bytes.subarray(CRC_AT + 4)), CRC_AT)
  return bytes
}

/** The bytes of a record's attributes, key, value and headers. */
function contentBytes({ key, value, headers }: CheckedRecord): number {
  let bytes = 1 + fieldBytes(key) + fieldBytes(value) + signedBytes(headers.length)
  for (const header of headers) for (const field of header) bytes += fieldBytes(field)
  return bytes
}

function fieldBytes(field: Buffer | null): number {
  return field === null ? 1 : signedBytes(field.length) + field.length
}

/** @param value from 0 on */
function signedBytes(value: number): number {
  let bytes = 1
  for (let limit = 64; value >= limit; limit *= 128) bytes++
  return bytes
}

/** @returns where the next field begins */
function putField(bytes: Buffer, at: number, field: Buffer | null): number {
  if (field === null) return putSigned(bytes, at, NULL)
  const start = putSigned(bytes, at, field.length)
  bytes.set(field, start)
  return start + field.length
}

/** @returns where the next field begins */
function putSigned(bytes: Buffer, from: number, value: number): number {
  let at = from
  let left = value < 0 ? -2 * value - 1 : 2 * value
  for (; left >= 0x80; left = Math.floor(left / 0x80)) bytes[at++] = (left % 0x80) | 0x80
  bytes[at] = left
  return at + 1
}

/**
 * @param sizeBytesMax the limit of the decompressed records
 * @param copyOf makes a key or value of bytes that are only lent to it
 * @throws KafkaError INVALID_RECORD, and the errors of decompress()
 */
export function* decodeBatch<T extends Buffer | string>(
  batch: RecordBatch,
  partition: number,
  sizeBytesMax: number,
  copyOf: (bytes: Buffer) => T,
): Generator<StoredRecord<T>> {
  const bytes = decompress(batch.compression, batch.payload, sizeBytesMax)
  // RecordReader has checked each record before its fields are read here.
  const checked = new RecordReader(batch, bytes)
  for (let at = 0; checked.next(); at = checked.end) {
    const reader = fieldsAt(bytes, at)
    const readField = (): T | null => {
      const length = reader.signedVarint()
      return length === NULL ? null : copyOf(reader.raw(length))
    }
    const offset = batch.baseOffset + checked.offsetDelta
    const timestamp = batch.isLogAppendTime ? batch.maxTimestamp : checked.timestamp
    const [key, value] = [readField(), readField()]
    const byName = new Map<string, (T | null)[]>()
    for (let left = reader.signedVarint(); left > 0; left--) {
      const name = String(readField())
      const values = byName.get(name) ?? []
      byName.set(name, values)
      values.push(readField())
    }
    const headers = Object.fromEntries(
      Array.from(byName, ([name, values]) => [name, values.length > 1 ? values : values[0]]),
    )
    yield { partition, offset, timestamp, key, value, headers }
  }
}
