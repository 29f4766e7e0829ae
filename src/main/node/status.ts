/** What status() reports, gathered from the parts of a node. */

import type { LevelStatus, ShardStatus, StorageStatus } from '../../api.ts'
import type { Manifest } from '../../codec/bucket/manifest.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import type { ShardThreads } from '../shard/shard-threads.ts'
import type { Storage } from '../storage/storage.ts'

/** @param coveredAt see ClusterView.coveredAt() */
export function shardStatus(
  shard: LocalShard,
  node: ClusterNode,
  worker: number,
  coveredAt: number,
): ShardStatus {
  const { number } = shard
  const { node: raft, storage, leaders } = node
  return {
    shard: number,
    role: raft.roleOf(number),
    leader: leaders.of(number)?.nodeId ?? null,
    term: raft.term(number),
    worker,
    committedSequence: shard.visibleSequence,
    flushedSequence: shard.manifest?.lastSequence ?? 0,
    shippedSequence: storage.tailOf(number)?.shippedSequence ?? null,
    recoveryPointMs: storage.recoveryPointMs(shard, coveredAt),
    memtableBytes: shard.memtables.usedBytes,
    frozenMemtables: shard.memtables.frozen.length,
    isSlowed: shard.acknowledgements.throttle.isSlowing,
    logBytes: node.disk.groupBytes(number),
    levels: levelsOf(shard.manifest),
  }
}

/** The levels that have tables, from the top. */
function levelsOf(manifest: Manifest | null): LevelStatus[] {
  const levels = new Map<number, LevelStatus>()
  for (const { level, sizeBytes } of manifest?.tables ?? []) {
    const status = levels.get(level) ?? { level, tables: 0, sizeBytes: 0 }
    levels.set(level, status)
    status.tables++
    status.sizeBytes += sizeBytes
  }
  return [...levels.values()].sort((a, b) => a.level - b.level)
}

export function storageStatus(
  { shards, tables, blocks }: ShardThreads,
  storage: Storage,
): StorageStatus {
  const { tails: _, ...counts } = storage.counts
  const caches = [...new Set(blocks.map(({ cache }) => cache))].map(({ stats }) => stats)
  return {
    rowBytes: shards.reduce((sum, shard) => sum + shard.commit.proposedBytes, 0),
    ...counts,
    cacheBytes: tables.cache.sizeBytes,
    cacheEvictions: tables.cache.evictions,
    fetches: tables.fetches,
    fetchedBytes: tables.fetchedBytes,
    damagedReads: tables.damagedReads,
    tableMemoryBytes: tables.memoryBytes,
    blockHits: caches.reduce((sum, { hits }) => sum + hits, 0),
    blockMisses: caches.reduce((sum, { misses }) => sum + misses, 0),
  }
}
