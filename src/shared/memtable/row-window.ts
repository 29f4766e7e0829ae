/**
 * The next rows that a memtable's writer inserts. An insert waits for five loads from cold memory,
 * each of which needs the one before: the directory's slot, the list, its last node, its last block
 * and the entry there. The writer makes each load for all lists of a window before the next one, so
 * that the processor waits for them concurrently.
 *
 * Invariant: those passes only load. The rows are then inserted in their order, each as a single
 * row is, and an insert takes nothing from the passes but the address of its list.
 */
import { directoryPrefixBytes } from '../../codec/keys.ts'
import type { RowBatchReader } from '../../codec/row-batch.ts'
import { hashBytes } from './key-table.ts'
import type { RowSource } from './row-source.ts'

export const WINDOW_ROWS = 32

/** Positions are in the view of the RowSource. */
export class WindowRow {
  /** The row's key begins with the prefix of its list. */
  keyAt = 0
  keyLength = 0
  prefixLength = 0
  /** With NaN, V8 stores the field as a double, and changes it in place. */
  sequence: number = Number.NaN
  isDelete = false
  valueAt = 0
  valueLength = 0
}

export class RowWindow {
  count = 0
  readonly rows: readonly WindowRow[] = Array.from({ length: WINDOW_ROWS }, () => new WindowRow())
  /** The hash of each row's prefix. */
  readonly hashes: Int32Array = new Int32Array(WINDOW_ROWS)
  /** Each row's list; 0 if the passes have not found it. */
  readonly lists: Int32Array = new Int32Array(WINDOW_ROWS)

  /**
   * Replaces the rows with the batch's next ones whose sequences are above `after`.
   * @param source shows the batch's bytes
   * @returns false at the end of the batch
   */
  read(batch: RowBatchReader, after: number, { view, start }: RowSource): boolean {
    const { rows, hashes } = this
    let count = 0
    while (count < WINDOW_ROWS && batch.next()) {
      if (batch.sequence <= after) continue
      const { keyStart, keyLength } = batch
      const prefixLength = directoryPrefixBytes(batch.bytes, keyStart, keyLength)
      hashes[count] = hashBytes(view, start + keyStart, prefixLength)
      const row = rows[count++]
      row.keyAt = start + keyStart
      row.keyLength = keyLength
      row.prefixLength = prefixLength
      row.sequence = batch.sequence
      row.isDelete = batch.isDelete
      row.valueAt = start + batch.valueStart
      row.valueLength = batch.valueLength
    }
    this.count = count
    return count === WINDOW_ROWS
  }
}
