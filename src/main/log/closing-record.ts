/**
 * Recovery writes the last append again, and with durability 'os' that is all of the last run. A
 * copy-on-write file system needs free space for it. So close() ends a long append with a short
 * one: a *closing record*, which repeats a group's hard state. Every release reads it.
 *
 * Invariants
 *  1. The record says that all bytes before it are on disk. So it is written only after their
 *     sync, and only if no write or sync of this run has failed.
 *  2. Nothing depends on the record. If it is lost or torn, recovery rewrites the append before it.
 */
import {
  encodeLogRecord,
  encodeVote,
  LOG_HARD_STATE,
  logRecordBytes,
} from '../../codec/log/log-format.ts'
import type { LogGroupState } from '../../codec/log/segment-header.ts'
import type { LogFiles } from './log-files.ts'
import { writeSynced } from './recovery.ts'
import type { Segment } from './segment.ts'

/** A shorter append is not worth another sync: the dataDir's reserve has room for its rewrite. */
const LONG_APPEND_BYTES = 65_536
/** With less free space no file grows, because the next start may need all of it for a segment. */
const GROWTH_FREE_BYTES = 2_097_152

/**
 * The file of a full segment grows by the record, which recovery accepts.
 * @throws the errors of LogFile
 */
export async function writeClosingRecord(
  { file, end, lastAppendStart, sizeBytes }: Segment,
  groups: readonly LogGroupState[],
  files: LogFiles,
): Promise<void> {
  if (file === null || end - lastAppendStart < LONG_APPEND_BYTES) return
  const [{ group, term, vote }] = groups
  const payload = encodeVote(vote)
  const record = new Uint8Array(logRecordBytes(payload.length))
  const grows = end + record.length > sizeBytes
  if (grows && (files.freeBytes?.() ?? GROWTH_FREE_BYTES) < GROWTH_FREE_BYTES) return
  encodeLogRecord(record, 0, LOG_HARD_STATE, 0, group, end, sizeBytes, term, 0, payload)
  await writeSynced(file, record, end)
}
