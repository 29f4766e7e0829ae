/** The data that threads get from main at their start. */
import type { MessagePort } from 'node:worker_threads'

export interface ShardWorkerData {
  worker: number
  /** Two rings (ring.ts). */
  requests: SharedArrayBuffer
  responses: SharedArrayBuffer
  /** All doorbells (doorbell.ts). */
  doorbells: SharedArrayBuffer
  /** Brings memtables (messages.ts); each shard's first one is posted before the worker starts. */
  port: MessagePort
  shards: { shard: number; uuid: string }[]
  memtableBytesMax: number
  /** So many fetches of the worker may be under way. */
  fetchesMax: number
  writeOrder: 'shard' | 'partition'
  cacheDirectory: string
  /** Written by this worker, read by main as well (tables/block-cache.ts). */
  blockCache: SharedArrayBuffer
}

/**
 * The words that main shares with an I/O thread. Main sets [0] to 1 to stop it; the thread adds 1
 * to [1] when it has stopped, and then waits until main ends it. From IO_LANES_AT on, a word counts
 * the thread's tasks of each lane: main adds a task, and the thread subtracts it when it answers.
 */
export type IoThreadWords = Int32Array
export const IO_LANES_AT = 2
