/** The metrics whose values are there anyway: a scrape reads them, and nothing else is done. */
import type { LevelStatus, MetastoreStatus, ShardStatus } from '../../api.ts'
import type { OwnerHost } from '../base/host.ts'
import type { ObservedCalls } from '../base/observed-calls.ts'
import type { ThreadCounts } from '../base/thread-counts.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import type { DiskLog } from '../log/disk-log.ts'
import type { TlsOptions } from '../net/options.ts'
import type { ShardThreads } from '../shard/shard-threads.ts'
import type { IoPool } from '../threads/io-pool.ts'

/** The parts of a node that metrics() looks at. */
export interface MeasuredNode {
  readonly host: OwnerHost
  readonly status: () => MetastoreStatus
  readonly attachments: () => number
  /** The counts of the owner's thread and of each seat. */
  readonly threadCounts: () => readonly ThreadCounts[]
  readonly calls: ObservedCalls
  readonly threads: ShardThreads
  readonly clusterNode: ClusterNode
  readonly disk: DiskLog
  readonly io: IoPool
  readonly tls: TlsOptions | undefined
}

/** By name. */
type Table<Read> = Readonly<Record<string, readonly [help: string, read: Read]>>
type Value = (status: MetastoreStatus, node: MeasuredNode) => number

export const GAUGES: Table<Value> = {
  waymark_recovery_point_seconds: [
    'Age of the oldest write that a restore from the bucket would lose',
    ({ recoveryPointMs }) => recoveryPointMs / 1000,
  ],
  waymark_log_bytes: ['Size of the write-ahead log (WAL) on disk', (_, { disk }) => disk.sizeBytes],
  waymark_log_pending_bytes: [
    'Log records that are not durable yet',
    (_, { disk }) => disk.pendingBytes,
  ],
  waymark_log_full: [
    '1 while the disk has no space for the log',
    (_, { disk }) => Number(disk.isFull),
  ],
  waymark_flushes_under_way: ['Flushes in progress', ({ storage }) => storage.flushesUnderWay],
  waymark_compactions_under_way: [
    'Compactions in progress',
    ({ storage }) => storage.compactionsUnderWay,
  ],
  waymark_tail_lag_seconds: [
    'How long the oldest write has waited that should be in the bucket',
    ({ tail }) => (tail?.lagMs ?? 0) / 1000,
  ],
  waymark_cache_bytes: ['Size of the local cache of tables', ({ storage }) => storage.cacheBytes],
  waymark_table_memory_bytes: [
    'Indexes and filters of tables in memory',
    ({ storage }) => storage.tableMemoryBytes,
  ],
  waymark_io_threads: ['Threads of the I/O pool', (_, { io }) => io.threadCount],
  waymark_io_tasks: [
    'Tasks of the I/O pool that run or wait for a thread',
    (_, { io }) => io.tasksUnderWay,
  ],
}

export const COUNTERS: Table<Value> = {
  waymark_row_bytes_total: ['Bytes of rows that were written', ({ storage }) => storage.rowBytes],
  waymark_flushed_bytes_total: [
    'Bytes of tables that flushes have made',
    ({ storage }) => storage.flushedBytes,
  ],
  waymark_compacted_bytes_total: [
    'Bytes of tables that compactions have made',
    ({ storage }) => storage.compactedBytes,
  ],
  waymark_tail_puts_total: ['Tail objects that were put', ({ tail }) => tail?.puts ?? 0],
  waymark_tail_bytes_total: ['Bytes of these tail objects', ({ tail }) => tail?.bytes ?? 0],
  waymark_tail_failures_total: [
    'Attempts to ship a tail that have failed',
    ({ tail }) => tail?.failures ?? 0,
  ],
  waymark_cache_evictions_total: [
    'Tables that were removed from the local cache to free space',
    ({ storage }) => storage.cacheEvictions,
  ],
  waymark_table_fetches_total: [
    'Parts of tables that reads had to wait for',
    ({ storage }) => storage.fetches,
  ],
  waymark_table_fetched_bytes_total: [
    'Bytes of these that came from the bucket',
    ({ storage }) => storage.fetchedBytes,
  ],
  waymark_damaged_reads_total: [
    'Corrupt parts of the local cache that were fetched again',
    ({ storage }) => storage.damagedReads,
  ],
  waymark_block_cache_hits_total: [
    'Blocks that reads found in the block cache',
    ({ storage }) => storage.blockHits,
  ],
  waymark_block_cache_misses_total: [
    'Blocks that reads missed in the block cache',
    ({ storage }) => storage.blockMisses,
  ],
  waymark_bucket_request_repeats_total: [
    'Requests to the bucket that were hedged: sent again because they were slow',
    (_, { io }) => io.repeats,
  ],
  waymark_bucket_throttled_requests_total: [
    'Requests that the bucket has throttled, with the status 429 or 503',
    (_, { io }) => io.signs.throttledRequests,
  ],
  waymark_read_confirmations_total: [
    'Confirmations of linearizable reads that this node has requested from other members',
    (_, { clusterNode }) => clusterNode.node.readCounts().confirmations,
  ],
  waymark_read_rounds_total: [
    'Rounds of heartbeats that this node has sent as a leader to confirm reads',
    (_, { clusterNode }) => clusterNode.node.readCounts().rounds,
  ],
  waymark_shared_objects_released_total: [
    'Shared objects that shards led by this node no longer need, counted once for each shard',
    (_, { clusterNode }) => clusterNode.storage.sharedCounts.released,
  ],
  waymark_shared_objects_deleted_total: [
    'Deletes of shared objects that no shard held, also for ids that were never used',
    (_, { clusterNode }) => clusterNode.storage.sharedCounts.deleted,
  ],
  waymark_shared_object_check_failures_total: [
    'Times that shared objects were kept because a shard did not say whether it holds them',
    (_, { clusterNode }) => clusterNode.storage.sharedCounts.unanswered,
  ],
  waymark_event_loop_stalls_total: [
    'Times that the event loop was blocked for half an election timeout or longer',
    (_, { clusterNode }) => clusterNode.health.loopStalls.count,
  ],
  waymark_event_loop_stalled_seconds_total: [
    'The time of these stalls',
    (_, { clusterNode }) => clusterNode.health.loopStalls.totalMs / 1000,
  ],
  waymark_network_sent_bytes_total: [
    'Bytes sent to other members',
    ({ network }) => network?.bytesSent ?? 0,
  ],
  waymark_network_received_bytes_total: [
    'Bytes received from other members',
    ({ network }) => network?.bytesReceived ?? 0,
  ],
  waymark_network_messages_dropped_total: [
    'Raft messages that were not sent',
    ({ network }) => network?.messagesDropped ?? 0,
  ],
}

/** Gauges with the label `shard`. null: this node does not know the value. */
export const SHARD_GAUGES: Table<(shard: ShardStatus, node: MeasuredNode) => number | null> = {
  waymark_shard_leader: ['Id of the node that leads; 0: unknown', ({ leader }) => leader ?? 0],
  waymark_shard_term: ['Term of Raft', ({ term }) => term],
  waymark_shard_committed_sequence: [
    'Number of the newest committed write',
    ({ committedSequence }) => committedSequence,
  ],
  waymark_shard_flushed_sequence: [
    'Number of the newest write that is in tables',
    ({ flushedSequence }) => flushedSequence,
  ],
  waymark_shard_recovery_point_seconds: [
    'As waymark_recovery_point_seconds, of a shard that this node leads',
    ({ recoveryPointMs }) => (recoveryPointMs === null ? null : recoveryPointMs / 1000),
  ],
  waymark_shard_writes_under_way: [
    'Writes whose callers have no response yet',
    ({ shard }, { threads, threadCounts }) =>
      threadCounts().reduce(
        (sum, counts) => sum + counts.writesUnderWay(shard),
        threads.shards[shard].acknowledgements.underWay.count,
      ),
  ],
  waymark_shard_slowed: [
    '1 while acknowledgements are delayed, because flushes or compactions are behind',
    ({ isSlowed }) => Number(isSlowed),
  ],
  waymark_shard_memtable_bytes: ['Rows in memtables', ({ memtableBytes }) => memtableBytes],
  waymark_shard_frozen_memtables: [
    'Memtables that wait for their flush',
    ({ frozenMemtables }) => frozenMemtables,
  ],
  waymark_shard_log_bytes: ['Log entries that are still needed', ({ logBytes }) => logBytes],
}

/** Gauges with the labels `shard` and `level`. */
export const LEVEL_GAUGES: Table<(level: LevelStatus) => number> = {
  waymark_level_tables: ['Tables in a level', ({ tables }) => tables],
  waymark_level_bytes: ['Size of the tables in a level', ({ sizeBytes }) => sizeBytes],
}
