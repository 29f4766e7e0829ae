/**
 * The rows of one write must fit into an empty memtable. Only running the write shows how many they
 * are: a batch makes three rows in a new partition, one in an old one, and none as a duplicate.
 */
import { invalidRequest, type MetastoreError } from '../../codec/errors.ts'
import type { RowBatchBuilder } from '../../codec/row-batch.ts'
import { wordsFor } from '../../shared/memtable/memtable-layout.ts'

/** @throws INVALID_REQUEST if the rows so far exceed a whole memtable of so many words */
export function expectFitting(rows: RowBatchBuilder, memtableWords: number): void {
  const sizeBytes = rows.keyBytes + rows.valueBytes
  if (wordsFor(rows.count, sizeBytes) > memtableWords) throw tooLarge(rows.count, sizeBytes)
}

export function tooLarge(rows: number, sizeBytes: number): MetastoreError {
  return invalidRequest(
    `the request makes at least ${rows} rows of ${sizeBytes} bytes, more than a memtable or the ` +
      'log holds. Split it into writes whose roomOf() is at most store.writeRoomMax',
  )
}
