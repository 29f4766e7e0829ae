/**
 * The first record of each segment of the log (docs/inside/formats.md). It repeats the state of
 * every group, so that older segments can be deleted.
 *
 *   0 'WMLG'          16 u32 end of the segment before     24 u32 number of groups
 *   4 u32 version     20 u32 size of the segment's start   28 u32 0
 *   8 u64 sequence                                         32 groups
 *
 * A group:
 *
 *   0 u32 group                       8 u64 term    24 u64 cut index   40 u64 configuration index
 *   4 u32 configuration length, or 0  16 u64 vote   32 u64 cut term    48 configuration, zeros to 8
 */
import { ByteReader, ByteWriter } from '../bytes.ts'
import { corruption, located, unknownVersion } from '../errors.ts'
import {
  decodeLogRecord,
  emptyLogRecord,
  encodeLogRecord,
  LOG_OVER_LEFTOVERS,
  LOG_OVER_ZEROS,
  LOG_SEGMENT_HEADER,
  type LogRecord,
  logRecordBytes,
} from './log-format.ts'

const VERSION = 2

/** 'WMLG' read as a little-endian u32. */
const MAGIC = 0x474c4d57
const FIXED_BYTES = 32
const GROUP_BYTES = 48
const SEGMENT_NAME = /^(\d{20})(\.ended)?\.log$/

/** The Raft configuration of a group. The log does not look into the bytes. */
export interface LogConfiguration {
  /** The configuration is valid from this index on. */
  readonly index: number
  /** 1 to LOG_CONFIGURATION_BYTES_MAX bytes, never changed. */
  readonly bytes: Uint8Array
}

/** The state of a group at the beginning of a segment. */
export interface LogGroupState {
  group: number
  term: number
  /** The member that got this node's vote in `term`; 0: none. */
  vote: number
  cutIndex: number
  cutTerm: number
  /** The newest one. */
  configuration: LogConfiguration | undefined
}

export interface LogSegmentHeader {
  sequence: number
  /** Where the records of the previous segment end; 0 in the first segment of a log. */
  previousEnd: number
  /** Size of the file when it gets its name. */
  fileBytesMin: number
  /** Size of this header and of the copied entries behind it. */
  startBytes: number
  groups: readonly LogGroupState[]
}

/** Size of the header record for these groups. */
export function segmentHeaderBytes(groups: readonly LogGroupState[]): number {
  return logRecordBytes(payloadBytesOf(groups))
}

/** Returns the whole record. */
export function encodeSegmentHeader(header: LogSegmentHeader): Uint8Array {
  const { sequence, previousEnd, fileBytesMin, startBytes, groups } = header
  const out = new ByteWriter(payloadBytesOf(groups))
  out.u32(MAGIC).u32(VERSION).u64(sequence).u32(previousEnd).u32(startBytes)
  out.u32(groups.length).u32(0)
  for (const { group, term, vote, cutIndex, cutTerm, configuration } of groups) {
    out.u32(group).u32(configuration?.bytes.length ?? 0)
    out.u64(term).u64(vote).u64(cutIndex).u64(cutTerm)
    out.u64(configuration?.index ?? 0)
    if (configuration !== undefined) out.raw(configuration.bytes)
    while (out.length % 8 !== 0) out.u8(0)
  }
  const record = new Uint8Array(logRecordBytes(out.length))
  encodeLogRecord(
    record,
    0,
    LOG_SEGMENT_HEADER,
    LOG_OVER_ZEROS,
    0,
    0,
    fileBytesMin,
    0,
    0,
    out.view(),
  )
  return record
}

/** Notes in the header at the beginning of `start` that its file has leftovers. */
export function markLeftovers(start: Uint8Array): void {
  const record = emptyLogRecord()
  decodeLogRecord(start, 0, start.length, record)
  const { type, fileBytesMin, payloadStart, payloadBytes } = record
  const payload = start.slice(payloadStart, payloadStart + payloadBytes)
  encodeLogRecord(start, 0, type, LOG_OVER_LEFTOVERS, 0, 0, fileBytesMin, 0, 0, payload)
}

/** @throws CORRUPTION or NEWER_FORMAT, naming `file` */
export function decodeSegmentHeader(
  bytes: Uint8Array,
  { payloadStart, payloadBytes, fileBytesMin }: LogRecord,
  file: string,
): LogSegmentHeader {
  return located({ file, offset: 0 }, () => {
    const reader = new ByteReader(bytes, 'the header', payloadStart, payloadStart + payloadBytes)
    if (reader.u32() !== MAGIC) throw corruption('this is not the header of a log segment')
    const version = reader.u32()
    if (version !== VERSION) throw unknownVersion('log', version, VERSION)
    const sequence = reader.u64()
    const previousEnd = reader.u32()
    const startBytes = reader.u32()
    const groups: LogGroupState[] = []
    const count = reader.u32()
    reader.need(4)
    while (groups.length < count) groups.push(readGroup(reader))
    reader.expectEnd()
    return { sequence, previousEnd, fileBytesMin, startBytes, groups }
  })
}

function readGroup(reader: ByteReader): LogGroupState {
  const group = reader.u32()
  const length = reader.u32()
  const [term, vote, cutIndex, cutTerm] = [reader.u64(), reader.u64(), reader.u64(), reader.u64()]
  const configuration = { index: reader.u64(), bytes: reader.raw(length).slice() }
  // The padding to a multiple of 8.
  reader.need(-length & 7)
  const state = { group, term, vote, cutIndex, cutTerm }
  return { ...state, configuration: length === 0 ? undefined : configuration }
}

export interface SegmentName {
  readonly sequence: number
  /** The next segment existed when the file got this name. */
  readonly isEnded: boolean
}

export function segmentName(sequence: number, isEnded = false): string {
  return `${String(sequence).padStart(20, '0')}${isEnded ? '.ended' : ''}.log`
}

/** Returns null for files that are not segments. */
export function parseSegmentName(name: string): SegmentName | null {
  const match = SEGMENT_NAME.exec(name)
  return match === null ? null : { sequence: Number(match[1]), isEnded: match[2] !== undefined }
}

function payloadBytesOf(groups: readonly LogGroupState[]): number {
  let sum = FIXED_BYTES
  for (const { configuration } of groups) {
    sum += GROUP_BYTES + (((configuration?.bytes.length ?? 0) + 7) & ~7)
  }
  return sum
}
