/** Rows that have a block each, in a store that caches none: each read of one is a get. */
import { randomBytes } from 'node:crypto'
import type { Metastore, MetastoreOptions, TopicPartition } from '../../../src/index.ts'

export const VALUE: Uint8Array = randomBytes(9000)
export const NOTHING_CACHED: Partial<MetastoreOptions> = {
  ...{ cacheBytesMax: 0, blockCacheBytesMax: 0, durability: 'os', tailIntervalMs: null },
  ...{ ioThreads: { min: 1, max: 1 }, repeatSlowRequests: false },
}
/** The places of one priority with one I/O thread. */
export const PLACES = 24
export const ROWS = 62
const TOPIC_ID = '5d7f3b52-8c1e-4c3a-9b0d-6a1f2e4c7d90'

/** Neighbouring blocks would be fetched as a scan, so two others lie between any two rows. */
export function keyOf(row: number, between = 0): string {
  return `${String(row).padStart(3, '0')}/${between}`
}

/** Writes ROWS rows of the kind 'r' to tables of each shard. @returns their places, by shard */
export async function writeRows(store: Metastore): Promise<TopicPartition[]> {
  const places: TopicPartition[] = []
  for (let partition = 0; places.filter(Boolean).length < store.shardCount; partition++) {
    const tp = { topicId: TOPIC_ID, partition }
    places[store.shardOf(tp)] ??= tp
  }
  const puts = Array.from({ length: 3 * ROWS }, (_, i) => {
    return { type: 'put' as const, key: keyOf(Math.floor(i / 3), i % 3), value: VALUE }
  })
  for (const tp of places) await store.records('r').batch(tp, puts)
  await store.flush()
  return places
}
