/** The two sides of an upload: a run (shard-log.ts), and the partitions whose batches it takes. */
import type { NewRecords, Partition } from 'waymark'
import type { KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'

/** Takes batches whose offsets are assigned. */
export interface BatchWriter {
  readonly term: number
  /** The room (write-room.ts) of one write to its shard. */
  readonly writeRoom: number
  /** Why it takes no further batches. */
  readonly dropped: KafkaError | undefined
  /** Resolves when an extent has the batch. Not after the writer was dropped. @throws KafkaError */
  write(log: ExtentOwner, batch: RecordBatch): Promise<void>
  /**
   * Resolves when the bucket has the shard's writes so far, and a restore adopts no object of an
   * earlier run any more. @throws MetastoreError, KafkaError
   */
  ship(): Promise<void>
  /** Drops the writer with all its partitions. */
  fail(cause: unknown): void
}

/** A partition, as far as a run knows it. */
export interface ExtentOwner {
  readonly handle: Partition
  /** Why its batches are not to be committed any more. */
  readonly dropped: KafkaError | undefined
  /** The rows to write together with the extents of these batches, which are the next ones. */
  rowsWith(batches: readonly RecordBatch[]): NewRecords[]
  /** At least the room (write-room.ts) by which one more batch makes these rows grow. */
  roomFor(batch: RecordBatch, beginsExtent: boolean): number
  /** The metastore has accepted the extent of these batches, which are the next ones. */
  onCommitted(batches: readonly RecordBatch[]): void
  drop(error: KafkaError): void
}

/** The leader epochs of batches that follow each other, and where each begins. */
export function termsOf(batches: Iterable<RecordBatch>): { term: number; startOffset: number }[] {
  const terms: { term: number; startOffset: number }[] = []
  let last: number | undefined
  for (const batch of batches) {
    if (batch.leaderEpoch === last) continue
    last = batch.leaderEpoch
    terms.push({ term: last, startOffset: batch.baseOffset })
  }
  return terms
}
