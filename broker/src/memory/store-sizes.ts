/** Sizes the memory of a metastore that the broker opens. */
import type { MetastoreOptions } from 'waymark'
import type { MemoryShares } from './shares.ts'

const MIB = 1024 * 1024
/** Waymark takes no larger memtables. */
const MEMTABLE_BYTES_MAX = 1024 * MIB

type Caches = Pick<MetastoreOptions, 'blockCacheBytesMax' | 'tableMemoryBytesMax'>

/** Gives a fifth of the share to each cache that `options` do not size. */
export function withCacheSizes<T extends Caches>(options: T, shareBytes: number): T {
  const fifth = Math.floor(shareBytes / 5)
  const { blockCacheBytesMax = fifth, tableMemoryBytesMax = fifth } = options
  return { ...options, blockCacheBytesMax, tableMemoryBytesMax }
}

/**
 * As withCacheSizes(), and sizes the memtables. While the bucket is away they cannot be flushed,
 * and a shard whose five are full takes no write, not even of a group. So with up to three shards,
 * three memtables have room for all unsettled batches.
 */
export function withSizes<T extends MetastoreOptions>(
  options: T,
  { metastoreBytes, unsettledBytes }: MemoryShares,
  shards: number,
): T {
  // Each busy shard has two memtables, and three more are on their way to the bucket.
  const memtables = 2 * Math.max(3, shards) + 3
  const fittingBytes = MIB * Math.ceil((3 * unsettledBytes) / memtables / MIB)
  const { memtableBytesMax = Math.min(MEMTABLE_BYTES_MAX, fittingBytes) } = options
  return { ...withCacheSizes(options, metastoreBytes), memtableBytesMax }
}
