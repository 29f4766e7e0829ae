/**
 * Waymark's records() over all its shards, as something to load rows into. A batch belongs to one
 * topic partition, so batches go round a few in each shard.
 */
import type { TopicPartition } from '../../../src/index.ts'
import { openStore, partitionsByShard } from '../support/stores.ts'
import type { Value, Writable } from './key-value-store.ts'

const PARTITIONS_PER_SHARD = 8

/** With the defaults, but for durability. */
export async function openWaymarkRecords(directory: string): Promise<Writable> {
  const metastore = await openStore(directory, {
    durability: 'os',
    memtableBytesMax: 32 * 1024 * 1024,
  })
  const records = metastore.records('bench')
  const partitions = transposed(partitionsByShard(PARTITIONS_PER_SHARD))
  let batches = 0
  /** Which of the partitions has a row is not remembered: one of them does. */
  const get = async (key: Buffer): Promise<Value> => {
    const found = await Promise.all(partitions.map(at => records.get(at, key)))
    return found.find(value => value !== undefined)
  }
  return {
    gets: () => [{ variant: 'get', later: get }],
    putBatch: rows => records.batch(partitions[batches++ % partitions.length], rows),
    close: () => metastore.close(),
  }
}

/** The first of each shard, then the second of each, and so on. */
function transposed(shards: readonly TopicPartition[][]): TopicPartition[] {
  return shards[0].flatMap((_, i) => shards.map(partitions => partitions[i]))
}
