/** The one seam of a run (shard-log.ts): all that it asks of a partition, and tells it. */
import type { NewRecords, Partition } from 'waymark'
import type { KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'

/** A PartitionState, or for a log-acknowledged partition an attempt of its Settler. */
export interface ExtentOwner {
  readonly handle: Partition
  /** Why its batches are not to be committed any more. */
  readonly dropped: KafkaError | undefined
  /** The rows to write together with the extents of these batches, which are the next ones. */
  rowsWith(batches: readonly RecordBatch[]): NewRecords[]
  /** At least the room (write-room.ts) by which one more batch makes these rows grow. */
  roomFor(batch: RecordBatch, beginsExtent: boolean): number
  /**
   * The metastore has accepted the extent of these batches, which are the next ones.
   * @returns a promise if it takes them in several turns
   */
  onExtent(batches: readonly RecordBatch[]): Promise<void> | undefined
  /** The run commits no further batch of the partition. */
  onDropped(error: KafkaError): void
}

/** The leader epochs of batches that follow each other, and where each begins. */
export function termsOf(batches: Iterable<RecordBatch>): { term: number; startOffset: number }[] {
  const terms: { term: number; startOffset: number }[] = []
  for (const { leaderEpoch: term, baseOffset: startOffset } of batches) {
    if (term !== terms.at(-1)?.term) terms.push({ term, startOffset })
  }
  return terms
}
