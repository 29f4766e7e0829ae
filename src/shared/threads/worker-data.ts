/** The data that a shard worker gets from main at its start. */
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
  /** So many fetches of the worker may be under way, of each priority. */
  fetchesMax: number
  writeOrder: 'shard' | 'partition'
  cacheDirectory: string
  /** Written by this worker, read by main as well (tables/block-cache.ts). */
  blockCache: SharedArrayBuffer
}
