/** What a calling thread knows of its partitions, so that it can check the store's answers. */
import type { TopicPartition } from '../../../api.ts'
import type { CallKind } from './mix.ts'
import { EXTENTS_PER_COMMIT, TOPIC_ID } from './partitions.ts'

export const EXTENT_OFFSETS = 100
export const EXTENT_BYTES = 4096
/** Most consumers are near the end of the log: this share of lookups is for its newest extents. */
const NEW_SHARE = 0.75
const NEW_EXTENTS = 64

/** A partition. Its extents are numbered from 0. */
export interface Log {
  readonly topicPartition: TopicPartition
  readonly shard: ShardLogs
  /** The number of extents that were sent, and of those that were acknowledged. */
  sent: number
  committed: number
  /** How many of the sent extents were batches of append(). */
  appends: number
  /** The first extent that retention has not dropped, also by a call in flight. */
  first: number
  /** Retention keeps at most as many extents as the partition had at the start. */
  kept: number
}

/** The partitions of one shard: the trials' objects are not shared between shards. */
export interface ShardLogs {
  readonly number: number
  readonly logs: Log[]
  /** The log that gets the next extent. */
  next: number
  commitsInFlight: number
}

export function newShardLogs(partitions: readonly number[], number: number): ShardLogs {
  const shard: ShardLogs = { number, logs: [], next: 0, commitsInFlight: 0 }
  for (const partition of partitions) {
    const topicPartition = { topicId: TOPIC_ID, partition }
    shard.logs.push({ topicPartition, shard, sent: 0, committed: 0, appends: 0, first: 0, kept: 0 })
  }
  return shard
}

/** The partitions of the shard's next object. */
export function nextLogs(shard: ShardLogs, drawn: Log | undefined): Log[] {
  const logs = drawn === undefined ? [] : [drawn]
  while (logs.length < Math.min(EXTENTS_PER_COMMIT, shard.logs.length)) {
    const log = shard.logs[shard.next++ % shard.logs.length]
    if (log !== drawn) logs.push(log)
  }
  return logs
}

export function extentToRead({ committed, first }: Log): number {
  const stored = committed - first
  const among = Math.random() < NEW_SHARE ? Math.min(NEW_EXTENTS, stored) : stored
  return committed - 1 - below(among)
}

export function below(end: number): number {
  return Math.floor(Math.random() * end)
}

export function anyOf<T>(items: readonly T[]): T {
  return items[below(items.length)]
}

export function expect<T>(kind: CallKind, answer: T, expected: T): void {
  if (answer !== expected) throw new Error(`a trial's ${kind} returned ${answer}, not ${expected}`)
}
