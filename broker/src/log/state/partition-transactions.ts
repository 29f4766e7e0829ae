/** The transactions of a partition on the broker that leads it. */
import type { NewRecords, Partition } from 'waymark'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { Aborts } from '../producers/aborts.ts'
import { OpenTransactions, TRANSACTION_ROWS } from '../producers/transaction-rows.ts'

export class PartitionTransactions {
  /** The open ones after the committed batches: consumers go by these. */
  readonly committed: OpenTransactions
  readonly aborts: Aborts
  /** The open ones after the settled batches, as the row `open` has them. */
  readonly #settled: OpenTransactions
  readonly #handle: Partition
  /** The transactional batches that have their offsets, and are not settled. */
  #unsettled = 0

  /** @param row `open`, if the partition has it */
  constructor(handle: Partition, row: Uint8Array | undefined) {
    this.#handle = handle
    this.committed = new OpenTransactions(row)
    this.#settled = new OpenTransactions(row)
    this.aborts = new Aborts(() => handle.records(TRANSACTION_ROWS), this.committed.lastAbort)
  }

  /** The row `open` has no more transactions than this, up to the last batch with an offset. */
  get openMax(): number {
    return this.#settled.firstOffsets.size + this.#unsettled
  }

  onAssigned(batch: RecordBatch): void {
    if (batch.isTransactional) this.#unsettled++
  }

  /** The rows to write together with the extents of the next batches that are not settled. */
  rowsWith(batches: readonly RecordBatch[]): NewRecords[] {
    const operations = this.#settled.rowsAfter(batches)
    if (operations.length === 0) return []
    return [{ topicPartition: this.#handle, kind: TRANSACTION_ROWS, operations }]
  }

  onCommitted(batches: readonly RecordBatch[]): void {
    for (const batch of batches) {
      const abort = this.committed.apply(batch)
      if (abort !== undefined) this.aborts.onCommitted(abort)
    }
  }

  onSettled(batches: readonly RecordBatch[]): void {
    for (const batch of batches) {
      if (!batch.isTransactional) continue
      this.#settled.apply(batch)
      this.#unsettled--
    }
    this.aborts.onSettled(batches[batches.length - 1].lastOffset + 1)
  }
}
