/** Metastores for benches: in a folder, with a directory as the bucket. */
import { join } from 'node:path'
import type { MetastoreOptions, TopicPartition } from '../../../src/index.ts'
import type * as Routing from '../../../src/main/api/router.ts'
import { Metastore, measuredModule } from '../../harness/measured-store.ts'

const { Router } = await measuredModule<typeof Routing>('main/api/router')

export const SHARDS = 8
/** Large enough that nothing is flushed unless a bench says so. */
export const MEMTABLE_BYTES_MAX: number = 512 * 1024 * 1024

export function openStore(folder: string, options: Partial<MetastoreOptions>): Promise<Metastore> {
  return Metastore.open({
    dataDir: join(folder, 'data'),
    objectStore: `file:${join(folder, 'bucket')}`,
    shards: SHARDS,
    memtableBytesMax: MEMTABLE_BYTES_MAX,
    ...options,
  })
}

/**
 * For each shard, `perShard` topic shards that belong to it, after the first `skipped` of
 * them. The same in every run.
 */
export function partitionsByShard(
  perShard: number,
  skipped = 0,
  shardCount: number = SHARDS,
): TopicPartition[][] {
  const router = new Router(shardCount)
  const shards: TopicPartition[][] = Array.from({ length: shardCount }, () => [])
  const wanted = skipped + perShard
  for (let i = 0; shards.some(shards => shards.length < wanted); i++) {
    const topicId = `be9c4ba0-0000-4000-8000-${Math.floor(i / 10)
      .toString(16)
      .padStart(12, '0')}`
    const topicPartition = { topicId, partition: i % 10 }
    const partitions = shards[router.route(topicPartition, 'topicPartition').shard]
    if (partitions.length < wanted) partitions.push(topicPartition)
  }
  return shards.map(shards => shards.slice(skipped))
}
