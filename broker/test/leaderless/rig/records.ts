/** Reads the records of logs, without the code that is tested. */
import type { Metastore, MetastoreError } from 'waymark'
import { batchesOf } from '../../../src/log/producers/stored-batches.ts'
import { decodeBatch } from '../../../src/testing/batches.ts'

export interface LogRecord {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly value: string
}

export function recordsOf(batches: Uint8Array, partition: number): LogRecord[] {
  return [...batchesOf(Buffer.from(batches))]
    .flatMap(batch => [...decodeBatch(batch, partition, 2 ** 30, String)])
    .map(({ offset, timestamp, value }) => ({ partition, offset, timestamp, value: `${value}` }))
}

/** The records in a topic's extents, by partition and offset. */
export async function storedRecords(
  store: Metastore,
  topicId: string,
  partitions: number,
): Promise<LogRecord[]> {
  const records: LogRecord[] = []
  for (let partition = 0; partition < partitions; partition++) {
    try {
      for await (const extent of store.extents({ topicId, partition })) {
        const found = recordsOf(await store.objects.get(extent.objectId, extent), partition)
        // A batch is uploaded before it has an offset.
        records.push(...found.map((record, i) => ({ ...record, offset: extent.baseOffset + i })))
      }
    } catch (error) {
      if ((error as MetastoreError).code !== 'MISSING_PARTITION') throw error
    }
  }
  return records
}

/** Keeps the order within each partition. */
export function byPartition(records: readonly LogRecord[]): LogRecord[] {
  return records.toSorted((a, b) => a.partition - b.partition)
}
