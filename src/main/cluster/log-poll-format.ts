/** The request pollLogs (member-requests.ts) behind its shard, and its response. */
import { TP_BYTES } from '../../codec/keys.ts'
import { bytes, count, list, type Shape, struct } from '../../codec/shape.ts'
import type { FeedChange, FeedUpdate } from '../shard/log-feed.ts'

/** A leader responds to a poll after this time at the latest, which shows that it still leads. */
export const POLL_HOLD_MS = 2000

export interface LogPoll extends FeedUpdate {
  /** The number of earlier polls of its feed. 0 begins a new feed. */
  readonly serial: number
}

export const logPoll: Shape<LogPoll> = struct({
  serial: count,
  added: list(struct({ id: count, tp: bytes(TP_BYTES) })),
  removed: list(count),
})

/** 0 stands for Infinity. */
const appendedBytes: Shape<number> = {
  put: (out, value) => out.varint(Number.isSafeInteger(value) ? value : 0),
  get: reader => reader.varint() || Number.POSITIVE_INFINITY,
}

export const logChanges: Shape<FeedChange[]> = list(
  struct({ id: count, sequence: count, sizeBytes: appendedBytes, extentCount: count }),
)
