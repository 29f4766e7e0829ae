/**
 * The page's reads of the metastore. They take what this node has, so they need no leader, and they
 * load no partition and no group into the broker's memory.
 */
import type { Metastore, ReadReplica } from 'waymark'
import { orNothing } from '../log/read/time-search.ts'
import type { Lags, Offsets } from '../metrics/lag.ts'
import type { BrokerContext } from '../requests/context.ts'

export const LOCAL = { consistency: 'stale' } as const

export interface PartitionFigures extends Offsets {
  /** In the bucket, as compressed by the producers. */
  readonly sizeBytes: number
}

/** The store that knows the extents: on a read replica, that of its source. */
export function extentStore({ source, store }: BrokerContext): Metastore | ReadReplica {
  return source?.store ?? store
}

/** @throws MetastoreError */
export async function readPartition(
  broker: BrokerContext,
  lags: Lags,
  topicId: string,
  partition: number,
): Promise<PartitionFigures> {
  const { startOffset, nextOffset } = await lags.offsetsOf(topicId, partition)
  if (startOffset === nextOffset) return { startOffset, nextOffset, sizeBytes: 0 }
  const size = await orNothing(extentStore(broker).getSize({ topicId, partition }, LOCAL))
  return { startOffset, nextOffset, sizeBytes: size?.sizeBytes ?? 0 }
}

/** The broker that leads a partition; null: none is known. */
export function leaderOf(
  { store }: BrokerContext,
  topicId: string,
  partition: number,
): number | null {
  return store.leaderOf(store.shardOf({ topicId, partition }))?.nodeId ?? null
}

/** The numbers from 0 to before `count`. */
export function numbersBelow(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i)
}

export function sum<T>(items: readonly T[], read: (item: T) => number): number {
  return items.reduce((total, item) => total + read(item), 0)
}
