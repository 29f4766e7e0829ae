/**
 * The channels of node:diagnostics_channel on which every metastore of the process publishes, and
 * their messages: a contract for programs that trace or log (docs/run/metrics.md). Without
 * subscribers nothing is published.
 */
import {
  type Channel,
  channel,
  type TracingChannel,
  tracingChannel,
} from 'node:diagnostics_channel'

/** `waymark:call`, a tracing channel. At its end `result` or `error` is there as well. */
export interface CallMessage {
  /** As in the metrics: 'addObjects', 'records.get'. */
  call: string
  /** The caller's arguments. Do not modify them. */
  arguments: readonly unknown[]
  clusterId: string | undefined
}

/** `waymark:flush`, a tracing channel. At its end `result` has the bytes of the new tables. */
export interface FlushMessage {
  clusterId: string
  shard: number
  /** The flush brings the writes of the shard up to this one to the bucket. */
  lastSequence: number
}

/** `waymark:compaction`, a tracing channel. At its end `result` has the bytes of the new tables. */
export interface CompactionMessage {
  clusterId: string
  shard: number
  /** The number of tables that are merged. */
  tables: number
  /** The level that the new tables are for. */
  outputLevel: number
}

/** `waymark:leader`: a shard has another leader or term, as far as this node knows. */
export interface LeaderMessage {
  clusterId: string
  shard: number
  /** The leader, or undefined if this node knows none. */
  nodeId: number | undefined
  term: number
}

// Both types are the message: @types/node 20 has the message second, and 26 has it first.
export const CALLS: TracingChannel<CallMessage, CallMessage> = tracingChannel('waymark:call')
export const FLUSHES: TracingChannel<FlushMessage, FlushMessage> = tracingChannel('waymark:flush')
export const COMPACTIONS: TracingChannel<CompactionMessage, CompactionMessage> =
  tracingChannel('waymark:compaction')
const LEADERS: Channel = channel('waymark:leader')

export function publishLeader(message: LeaderMessage): void {
  if (LEADERS.hasSubscribers) LEADERS.publish(message)
}
