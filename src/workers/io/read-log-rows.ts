/** Reads a tail's row batches from the files of the log, which spares the main thread that work. */
import { closeSync, openSync, readSync } from 'node:fs'
import { decodeLogRecord, emptyLogRecord, LOG_ENTRY } from '../../codec/log/log-format.ts'
import { lastSequenceOf } from '../../codec/row-batch.ts'
import type { LogRows } from '../../shared/bucket/io-tasks.ts'

/**
 * @param bytes room for all places
 * @returns views of `bytes`; null when an entry is not at its place. The log may have moved or cut
 *   it meanwhile. If it is damaged, the log finds that when it reads it itself
 */
export function readLogRows(rows: LogRows, bytes: Uint8Array): Uint8Array[] | null {
  const { places, group, firstIndex } = rows
  const files = new Map<string, number>()
  const record = emptyLogRecord()
  const batches: Uint8Array[] = []
  let end = 0
  try {
    for (const [i, { path, offset, sizeBytes }] of places.entries()) {
      const file = files.get(path) ?? openSync(path, 'r')
      files.set(path, file)
      const at = end
      end += readSync(file, bytes, at, sizeBytes, offset)
      const isWhole = decodeLogRecord(bytes, at, end, record) !== 0 && record.type === LOG_ENTRY
      if (!isWhole || record.group !== group || record.index !== firstIndex + i) return null
      if (record.kind !== rows.kind) continue
      const batch = bytes.subarray(record.payloadStart, record.payloadStart + record.payloadBytes)
      if (lastSequenceOf(batch) > rows.after) batches.push(batch)
    }
    return batches
  } catch {
    // A segment was renamed or removed meanwhile.
    return null
  } finally {
    for (const file of files.values()) closeSync(file)
  }
}
