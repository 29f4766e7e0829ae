/**
 * Reads the records of one segment, and describes the bytes after the last good record. From that
 * recovery.ts tells a torn write from damage (docs/inside/formats.md, "Recovery").
 */
import { newerFormat } from '../../codec/errors.ts'
import {
  decodeLogRecord,
  emptyLogRecord,
  hasTraceOfRecord,
  LOG_ALIGNMENT_BYTES,
  LOG_CUT,
  LOG_CUT_DROPS_SUFFIX,
  LOG_OVER_LEFTOVERS,
  LOG_SEGMENT_HEADER,
  type LogRecord,
  newerLogRecord,
} from '../../codec/log/log-format.ts'
import { ZEROS } from './log-files.ts'

const SMALL_BLOCK_BYTES = 1024

export interface SegmentScan {
  /** Where the last good record ends. */
  end: number
  /** Where the last byte ends that is not zero; `end` if only leftovers follow. */
  contentEnd: number
  /** The greatest append start of the valid records after `end`; -1 if there are none. */
  laterAppendStartMax: number
}

/**
 * Calls `visit` for each record up to the first bad one. `record` is borrowed for the call.
 * @throws NEWER_FORMAT naming `file`, for a sound record that this release does not know
 */
export function scanSegment(
  bytes: Uint8Array,
  visit: (record: LogRecord, offset: number, sizeBytes: number) => void,
  file = 'log segment',
): SegmentScan {
  const record = emptyLogRecord()
  let end = 0
  let header: LogRecord | undefined
  for (;;) {
    const sizeBytes = recordAt(bytes, end, record)
    if (sizeBytes === 0) break
    if (record.type === LOG_CUT && record.kind > LOG_CUT_DROPS_SUFFIX) {
      const cut = { format: 'log cut kind', found: record.kind, supported: LOG_CUT_DROPS_SUFFIX }
      throw newerFormat(cut, { file, offset: end })
    }
    header ??= { ...record }
    visit(record, end, sizeBytes)
    end += sizeBytes
  }
  const hasLeftovers = header?.kind === LOG_OVER_LEFTOVERS
  if (hasLeftovers && !hasTraceOfRecord(bytes, end, header?.fileBytesMin ?? 0)) {
    return { end, contentEnd: end, laterAppendStartMax: -1 }
  }
  // Leftovers are payloads of any content, so a right checksum proves nothing there.
  const newer = hasLeftovers ? undefined : newerLogRecord(bytes, end)
  if (newer !== undefined) throw newerFormat(newer, { file, offset: end })
  const content = contentEnd(bytes)
  return {
    end,
    contentEnd: content,
    laterAppendStartMax: laterAppendStartMax(bytes, end, content, record),
  }
}

function laterAppendStartMax(
  bytes: Uint8Array,
  from: number,
  to: number,
  record: LogRecord,
): number {
  let max = -1
  let at = from + LOG_ALIGNMENT_BYTES
  while (at < to) {
    const sizeBytes = recordAt(bytes, at, record)
    if (sizeBytes > 0) max = Math.max(max, record.appendStart)
    at += sizeBytes > 0 ? sizeBytes : LOG_ALIGNMENT_BYTES
  }
  return max
}

/** The size of a valid record at this offset, else 0. A header is valid at offset 0 only. */
function recordAt(bytes: Uint8Array, at: number, record: LogRecord): number {
  const sizeBytes = decodeLogRecord(bytes, at, bytes.length, record)
  if (sizeBytes === 0) return 0
  if ((record.type === LOG_SEGMENT_HEADER) !== (at === 0)) return 0
  return record.appendStart <= at ? sizeBytes : 0
}

/** Where the last byte ends that is not zero; 0 when all are zero. */
function contentEnd(bytes: Uint8Array): number {
  let end = bytes.length
  // Buffer.compare skips zeros at the speed of memory, unlike a loop in JavaScript.
  for (const block of [ZEROS.length, SMALL_BLOCK_BYTES]) {
    while (end > 0) {
      const start = Math.max(0, end - block)
      if (Buffer.compare(bytes.subarray(start, end), ZEROS.subarray(0, end - start)) !== 0) break
      end = start
    }
  }
  while (end > 0 && bytes[end - 1] === 0) end--
  return end
}
