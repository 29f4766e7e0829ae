/** Objects of a chosen layout, for the tests of a LeaderlessLog's reads. */
import type { FetchRequest, Metastore, TopicPartition } from 'waymark'
import { producerOf } from '../../src/leaderless/produce/batch-index.ts'
import { RecordBatch } from '../../src/protocol/record-batch.ts'

export const MIB: number = 2 ** 20

export function at(topicPartition: TopicPartition, offset: number, maxBytes = MIB): FetchRequest {
  return { topicPartition, offset, maxBytes }
}

/**
 * Commits one object, whose batches stay as they are given.
 * @param batches of each partition
 * @returns its key in the bucket
 */
export async function storeObject(
  store: Metastore,
  partitions: readonly TopicPartition[],
  batches: Buffer[] | ((tp: TopicPartition) => Buffer[]),
): Promise<string> {
  const body: Buffer[] = []
  let sizeBytes = 0
  const appended = partitions.flatMap(topicPartition =>
    (Array.isArray(batches) ? batches : batches(topicPartition)).map(bytes => {
      const batch = new RecordBatch(bytes)
      const { recordCount, maxTimestamp } = batch
      const producer = batch.producerId < 0 ? undefined : producerOf(batch)
      const range = { position: sizeBytes, sizeBytes: bytes.length }
      body.push(bytes)
      sizeBytes += bytes.length
      return { topicPartition, recordCount, maxTimestamp, producer, ...range }
    }),
  )
  const objectId = await store.newObjectId(partitions[0])
  await store.objects.put(objectId, Buffer.concat(body))
  await store.append({ objectId, sizeBytes, batches: appended })
  return `object/${objectId}`
}
