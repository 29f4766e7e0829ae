/** Fits the memory of a metastore that the broker opens into its share. */
import type { MetastoreOptions } from 'waymark'

const MIB = 1024 * 1024
/** Smaller memtables are flushed too often. Larger ones than Waymark's default gain nothing. */
const MEMTABLE_BYTES = { least: MIB, most: 32 * MIB }

type Caches = Pick<MetastoreOptions, 'blockCacheBytesMax' | 'tableMemoryBytesMax'>

/** Gives a fifth of the share to each cache that `options` do not size. */
export function withCacheSizes<T extends Caches>(options: T, shareBytes: number): T {
  const fifth = Math.floor(shareBytes / 5)
  const { blockCacheBytesMax = fifth, tableMemoryBytesMax = fifth } = options
  return { ...options, blockCacheBytesMax, tableMemoryBytesMax }
}

/** As withCacheSizes(), and gives the rest to the memtables. */
export function withSizes<T extends MetastoreOptions>(
  options: T,
  shareBytes: number,
  shards: number,
): T {
  // Each busy shard has two memtables, and three more are on their way to the bucket.
  const fittingBytes = MIB * Math.floor((shareBytes * 3) / 5 / (2 * shards + 3) / MIB)
  const { least, most } = MEMTABLE_BYTES
  const { memtableBytesMax = Math.min(most, Math.max(least, fittingBytes)) } = options
  return { ...withCacheSizes(options, shareBytes), memtableBytesMax }
}
