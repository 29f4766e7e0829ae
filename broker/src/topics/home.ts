/** The partition that has the rows about a shard itself. */
import type { Metastore, Partition } from 'waymark'
import { REGISTRY_PARTITION } from './rows.ts'

/** The lowest partition of the registry's topic id that belongs to the shard. */
export function homeOf(store: Metastore, shard: number): Partition {
  if (!(shard >= 0 && shard < store.shardCount)) throw new RangeError(`there is no shard ${shard}`)
  const { topicId } = REGISTRY_PARTITION
  let partition = 0
  while (store.shardOf({ topicId, partition }) !== shard) partition++
  return store.partition(topicId, partition)
}

/** The numbers of all shards. */
export function shardsOf({ shardCount }: Pick<Metastore, 'shardCount'>): number[] {
  return Array.from({ length: shardCount }, (_, shard) => shard)
}
