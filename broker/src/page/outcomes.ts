/** Tells the page which batches of an extent belong to open or aborted transactions. */
import type { Extent, Metastore, ReadReplica, TopicPartition } from 'waymark'
import { readAborts } from '../log/producers/aborts.ts'
import { rowsIn } from '../log/producers/local-rows.ts'
import { OPEN_KEY, OpenTransactions, TRANSACTION_ROWS } from '../log/producers/transaction-rows.ts'
import type { RecordBatch } from '../protocol/record-batch.ts'
import { LOCAL } from './reads.ts'

/** null: the batch is in no transaction. */
export type Outcome = 'open' | 'committed' | 'aborted' | null

/** @throws MetastoreError */
export async function outcomesIn(
  store: Metastore | ReadReplica,
  place: TopicPartition,
  extent: Extent,
): Promise<(batch: RecordBatch) => Outcome> {
  const rows = rowsIn(store, place, TRANSACTION_ROWS)
  // In this order a transaction that is aborted meanwhile does not look committed.
  const { firstOffsets, lastAbort } = new OpenTransactions(await rows.get(OPEN_KEY, LOCAL))
  const from = extent.baseOffset
  const aborted = lastAbort < from ? undefined : await readAborts(rows, from, extent.lastOffset + 1)
  return ({ isTransactional, producerId, baseOffset }) => {
    if (!isTransactional) return null
    if (aborted?.has(producerId, baseOffset)) return 'aborted'
    const openedAt = firstOffsets.get(producerId)
    return openedAt !== undefined && openedAt <= baseOffset ? 'open' : 'committed'
  }
}
