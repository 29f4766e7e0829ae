/** The state that a soak's threads share: each partition's progress, counts and latencies. */
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import type { TopicPartition } from '../../src/index.ts'
import { partitionsByShard, SHARDS } from '../store/support/stores.ts'

/** `refusals` are commits that were refused as OVERLOADED, and made again. */
export const COUNT = { commits: 0, lookups: 1, drops: 2, refusals: 3, checked: 4 } as const
export type CountName = keyof typeof COUNT

export interface LoadOptions {
  writers: number
  readers: number
  /** Attached threads that the writers and readers are spread over; 0: the main thread. */
  writerThreads: number
  readerThreads: number
  partitions: number
  /** Extents that a partition keeps: older ones are dropped, some at a time. */
  extentsKept: number
}

/** A copy on another thread has the same memory and the same histograms. */
export interface SoakState {
  readonly options: LoadOptions
  /** The partitions of each shard. */
  readonly logs: readonly (readonly Log[])[]
  /** By Log.at, in extents. Retention was asked to drop those before `dropped`. */
  readonly committed: Int32Array
  readonly dropped: Int32Array
  /** One word, which is 1 when the callers are to stop. */
  readonly hasEnded: Int32Array
  /** In nanoseconds, of the present second. */
  readonly commitLatencies: RecordableHistogram
  readonly lookupLatencies: RecordableHistogram
}

export interface Log {
  readonly topicPartition: TopicPartition
  readonly at: number
}

export function newState(options: LoadOptions): SoakState {
  const perShard = Math.ceil(options.partitions / SHARDS)
  const words = (count: number): Int32Array => new Int32Array(new SharedArrayBuffer(4 * count))
  return {
    options,
    logs: partitionsByShard(perShard).map((partitions, shard) =>
      partitions.map((topicPartition, i) => ({ topicPartition, at: shard * perShard + i })),
    ),
    committed: words(SHARDS * perShard),
    dropped: words(SHARDS * perShard),
    hasEnded: words(1),
    commitLatencies: createHistogram({ figures: 2 }),
    lookupLatencies: createHistogram({ figures: 2 }),
  }
}

export function recordSince(latencies: RecordableHistogram, calledAt: number): void {
  latencies.record(Math.max(1, Math.round((performance.now() - calledAt) * 1e6)))
}

/** In milliseconds; begins the next second. */
export function takeLatencies(latencies: RecordableHistogram): { p50: number; p99: number } {
  const [p50, p99] = [50, 99].map(share => latencies.percentile(share) / 1e6)
  latencies.reset()
  return { p50, p99 }
}
