/**
 * The core of a broker without partition leaders. It keeps no state: the store assigns the offsets
 * and drops duplicates, so any broker serves any partition.
 */
import {
  type AppendBatch,
  type AppendResult,
  type FetchOptions,
  type FetchRequest,
  type Metastore,
  MetastoreError,
  type TopicPartition,
} from '../../src/index.ts'
import { describeBatch, setOffsets } from './kafka-batch.ts'

/** A Kafka record batch, as its producer has sent it. */
export interface ProducedBatch {
  topicPartition: TopicPartition
  bytes: Buffer
}

/**
 * Serves Produce. Adjacent batches of a partition share an extent.
 * @returns a result for each batch, in their order. After an error the producer sends its batches
 *   again, to any broker, and those that were appended come back as duplicates
 */
export async function produce(store: Metastore, batches: ProducedBatch[]): Promise<AppendResult[]> {
  // An object belongs to one shard.
  const shards = batches.map(({ topicPartition }) => store.shardOf(topicPartition))
  const results = new Map<number, AppendResult[]>()
  const appendToShard = async (shard: number): Promise<void> => {
    const own = batches.filter((_, i) => shards[i] === shard)
    results.set(shard, await appendObject(store, own))
  }
  await Promise.all([...new Set(shards)].map(appendToShard))
  return shards.map(shard => results.get(shard)?.shift() as AppendResult)
}

async function appendObject(store: Metastore, produced: ProducedBatch[]): Promise<AppendResult[]> {
  const batches: AppendBatch[] = []
  let position = 0
  for (const { topicPartition, bytes } of produced) {
    batches.push({ topicPartition, position, sizeBytes: bytes.length, ...describeBatch(bytes) })
    position += bytes.length
  }
  const objectId = await store.newObjectId(produced[0].topicPartition)
  await store.objects.put(objectId, Buffer.concat(produced.map(({ bytes }) => bytes)))
  return store.append({ objectId, sizeBytes: position, batches })
}

/** Serves Fetch. @returns the batches or the error of each request, in their order */
export async function consume(
  store: Metastore,
  requests: FetchRequest[],
  options: FetchOptions,
): Promise<({ records: Buffer; highWatermark: number } | MetastoreError)[]> {
  const plans = await store.planFetch(requests, options)
  return Promise.all(
    plans.map(async plan => {
      if (plan instanceof MetastoreError) return plan
      const reads = plan.extents.map(async extent =>
        setOffsets(await store.objects.get(extent.objectId, extent), extent.baseOffset),
      )
      return { records: Buffer.concat(await Promise.all(reads)), highWatermark: plan.nextOffset }
    }),
  )
}
