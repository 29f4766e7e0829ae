/**
 * The records of the log on disk (docs/inside/formats.md). A record is a header of 40 bytes, a
 * payload, and zeros up to the next multiple of 8. Numbers are little-endian:
 *
 *   0 u32 payload length      12 u32 group           24 u64 term
 *   4 u32 crc32 of [8, end)   16 u32 append start    32 u64 index
 *   8 u8 type, u8 kind, u16 0 20 u32 least file size 40 payload
 */
import { crc32 } from 'node:zlib'
import { getU32, getU64, putU32, putU64 } from '../bytes.ts'
import type { NewerFormat } from '../errors.ts'

export const LOG_RECORD_HEADER_BYTES = 40
export const LOG_PAYLOAD_BYTES_MAX = 33554432
export const LOG_ALIGNMENT_BYTES = 8
/** The largest configuration of a group. */
export const LOG_CONFIGURATION_BYTES_MAX = 8388608

export const LOG_SEGMENT_HEADER = 1
export const LOG_ENTRY = 2
export const LOG_HARD_STATE = 3
export const LOG_CUT = 4
export const LOG_CONFIGURATION = 5

/** Kinds of a cut: it removes the entries up to its index, or also those after it. */
export const LOG_CUT_KEEPS_SUFFIX = 0
export const LOG_CUT_DROPS_SUFFIX = 1

/** Kinds of a segment header: zeros follow the records, or leftovers of an earlier segment. */
export const LOG_OVER_ZEROS = 0
export const LOG_OVER_LEFTOVERS = 1

/** Where a record has its *type word*: a known type, any kind, and two zeros. */
export const TYPE_WORD_AT = 8
const FILE_BYTES_AT = 20

const HARD_STATE_BYTES = 8
/** The greatest upper half of a safe integer. */
const HIGH_HALF_MAX = 0x1fffff

/** A decoded record. The caller reuses it, so that decoding allocates nothing. */
export interface LogRecord {
  type: number
  kind: number
  group: number
  /** When the record was written, all bytes of the segment before this offset were on disk. */
  appendStart: number
  /** When the record was written, the segment's file had at least this size. */
  fileBytesMin: number
  term: number
  index: number
  /** Where the payload begins in the decoded bytes. */
  payloadStart: number
  payloadBytes: number
}

export function emptyLogRecord(): LogRecord {
  return {
    type: 0,
    kind: 0,
    group: 0,
    appendStart: 0,
    fileBytesMin: 0,
    term: 0,
    index: 0,
    payloadStart: 0,
    payloadBytes: 0,
  }
}

/** The size of a record in a segment, padding included. */
export function logRecordBytes(payloadBytes: number): number {
  return (LOG_RECORD_HEADER_BYTES + payloadBytes + 7) & ~7
}

/** Writes a record at `at`. `into` must have room for logRecordBytes(payload.length). */
export function encodeLogRecord(
  into: Uint8Array,
  at: number,
  type: number,
  kind: number,
  group: number,
  appendStart: number,
  fileBytesMin: number,
  term: number,
  index: number,
  payload: Uint8Array,
): void {
  const payloadStart = at + LOG_RECORD_HEADER_BYTES
  const end = payloadStart + payload.length
  putU32(into, at, payload.length)
  putU32(into, at + 8, type | (kind << 8))
  putU32(into, at + 12, group)
  putU32(into, at + 16, appendStart)
  putU32(into, at + 20, fileBytesMin)
  putU64(into, at + 24, term)
  putU64(into, at + 32, index)
  into.set(payload, payloadStart)
  putU32(into, at + 4, crc32(into.subarray(at + 8, end)))
  for (let pad = end; (pad - at) % LOG_ALIGNMENT_BYTES !== 0; pad++) into[pad] = 0
}

/**
 * Decodes the record at `at` into `record`. Returns its size with padding, which may reach past
 * `end`; 0 when there is no valid record.
 */
export function decodeLogRecord(
  bytes: Uint8Array,
  at: number,
  end: number,
  record: LogRecord,
): number {
  if (end - at < LOG_RECORD_HEADER_BYTES) return 0
  const type = bytes[at + 8]
  if (type < LOG_SEGMENT_HEADER || type > LOG_CONFIGURATION) return 0
  if (bytes[at + 10] !== 0 || bytes[at + 11] !== 0) return 0
  const payloadBytes = getU32(bytes, at)
  const payloadStart = at + LOG_RECORD_HEADER_BYTES
  // The checksum does not cover the length, so the length is checked first. A wrong one moves the
  // end of the bytes that the checksum covers, and so the checksum is wrong, too.
  if (payloadBytes > LOG_PAYLOAD_BYTES_MAX || payloadBytes > end - payloadStart) return 0
  if (type === LOG_HARD_STATE && payloadBytes !== HARD_STATE_BYTES) return 0
  if (type === LOG_CONFIGURATION && !isConfigurationLength(payloadBytes)) return 0
  if (getU32(bytes, at + 28) > HIGH_HALF_MAX || getU32(bytes, at + 36) > HIGH_HALF_MAX) return 0
  if (crc32(bytes.subarray(at + 8, payloadStart + payloadBytes)) !== getU32(bytes, at + 4)) return 0
  record.type = type
  record.kind = bytes[at + 9]
  record.group = getU32(bytes, at + 12)
  record.appendStart = getU32(bytes, at + 16)
  record.fileBytesMin = getU32(bytes, at + 20)
  record.term = getU64(bytes, at + 24)
  record.index = getU64(bytes, at + 32)
  record.payloadStart = payloadStart
  record.payloadBytes = payloadBytes
  return logRecordBytes(payloadBytes)
}

/**
 * For the bytes at which decodeLogRecord() has found no record. A right checksum shows that they
 * are no torn write: then this returns what is new in the record.
 */
export function newerLogRecord(bytes: Uint8Array, at: number): NewerFormat | undefined {
  if (bytes.length - at < LOG_RECORD_HEADER_BYTES) return undefined
  const type = bytes[at + 8]
  const flags = getU32(bytes, at + 8) >>> 16
  if (type <= LOG_CONFIGURATION && flags === 0) return undefined
  const end = at + LOG_RECORD_HEADER_BYTES + getU32(bytes, at)
  if (end > bytes.length || crc32(bytes.subarray(at + 8, end)) !== getU32(bytes, at + 4)) {
    return undefined
  }
  return type > LOG_CONFIGURATION
    ? { format: 'log record type', found: type, supported: LOG_CONFIGURATION }
    : { format: 'log record flags', found: flags, supported: 0 }
}

/** The first multiple of 8 from `from` on that has a type word; `to` if there is none. */
export function nextTypeWord(bytes: Uint8Array, from: number, to: number): number {
  for (let at = from; at + 4 <= to; at += LOG_ALIGNMENT_BYTES) {
    if (bytes[at + 3] !== 0 || bytes[at + 2] !== 0) continue
    if (bytes[at] >= LOG_SEGMENT_HEADER && bytes[at] <= LOG_CONFIGURATION) return at
  }
  return to
}

/**
 * Whether the bytes from `at` on are more than leftovers: they have a type word, or begin with a
 * header that has lost only that.
 * @param fileBytes as the segment's records name it
 */
export function hasTraceOfRecord(bytes: Uint8Array, at: number, fileBytes: number): boolean {
  if (bytes.length - at < LOG_RECORD_HEADER_BYTES) return false
  if (getU32(bytes, at + FILE_BYTES_AT) === fileBytes) return true
  return nextTypeWord(bytes, at, bytes.length) < bytes.length
}

/** The payload of a hard state record. Its term is in the record's header. */
export function encodeVote(vote: number): Uint8Array {
  const payload = new Uint8Array(HARD_STATE_BYTES)
  putU64(payload, 0, vote)
  return payload
}

export function decodeVote(bytes: Uint8Array, record: LogRecord): number {
  return getU64(bytes, record.payloadStart)
}

/** Whether a configuration may have this many bytes. */
export function isConfigurationLength(bytes: number): boolean {
  return bytes > 0 && bytes <= LOG_CONFIGURATION_BYTES_MAX
}
