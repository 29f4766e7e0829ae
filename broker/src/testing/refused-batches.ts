/**
 * Tells partitions of the batches that a fault has refused. A partition takes any sequence from a
 * new producer: the batch behind a refused first one would overtake it, and end the producer.
 */
import type { RequestOf } from '../protocol/apis.ts'
import { BATCH_HEADER_BYTES, RecordBatch } from '../protocol/record-batch.ts'
import type { BrokerContext } from '../requests/context.ts'
import { attempt } from '../requests/refusal-log.ts'

export async function expectBatchesAgain(
  { topics, logs }: BrokerContext,
  { topicData }: RequestOf<'Produce'>,
): Promise<void> {
  const notes = topicData.flatMap(({ name, partitionData }) =>
    partitionData.map(({ index, records: [bytes] }) => {
      const topic = topics.get(name)
      if (topic === undefined || index < 0 || index >= topic.partitions) return undefined
      if (bytes === undefined || bytes.length < BATCH_HEADER_BYTES) return undefined
      // A partition that cannot be opened takes no later batch either, so its error is ignored.
      return attempt(async () => {
        const log = logs.get(topic.topicId, index) ?? (await logs.open(topic.topicId, index))
        log.expectAgain(new RecordBatch(bytes as Buffer))
      })
    }),
  )
  await Promise.all(notes)
}
