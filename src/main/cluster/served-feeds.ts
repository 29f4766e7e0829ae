/**
 * The feeds (shard/log-feed.ts) of one shard that its leader keeps for nodes without a replica.
 *
 * Invariants
 *  1. A feed takes its polls without a gap. Otherwise it ends, and the node begins a new one.
 *  2. A node has one feed, which ends when its polls stop. So a dead node leaves nothing here.
 */
import { MetastoreError } from '../../codec/errors.ts'
import { clock, type Timer } from '../../shared/clock.ts'
import { networkLimitMs } from '../net/network-limit.ts'
import { type FeedChange, LogFeed } from '../shard/log-feed.ts'
import type { LogSource } from '../shard/watch-index.ts'
import { type LogPoll, POLL_HOLD_MS } from './log-poll-format.ts'

/** How long a feed waits for the next poll, after the time of the last one. */
const EXPIRY_MS = 3000
/** Twice the partitions that the fetches of one thread may wait for. */
export const FEED_LOGS_MAX = 2_000_000

interface ServedFeed {
  readonly feed: LogFeed
  nextSerial: number
  timer?: Timer
}

export class ServedFeeds {
  readonly #source: LogSource
  readonly #expiryMs: number
  readonly #byPeer = new Map<number, ServedFeed>()

  constructor(source: LogSource, electionTimeoutMs: number) {
    this.#source = source
    this.#expiryMs = networkLimitMs(EXPIRY_MS, { electionTimeoutMs })
  }

  /** Rejects with UNAVAILABLE if the poll's feed has ended; OVERLOADED */
  async poll(peer: number, poll: LogPoll): Promise<FeedChange[]> {
    if (poll.serial === 0) {
      this.forget(peer)
      this.#byPeer.set(peer, { feed: new LogFeed(this.#source), nextSerial: 0 })
    }
    const served = this.#byPeer.get(peer)
    if (served === undefined || served.nextSerial++ !== poll.serial) {
      this.forget(peer)
      throw new MetastoreError('UNAVAILABLE', `the feed of node ${peer} has ended`)
    }
    if (served.feed.logCount + poll.added.length > FEED_LOGS_MAX) {
      this.forget(peer)
      const message = `a node may watch at most ${FEED_LOGS_MAX} logs of a shard`
      throw new MetastoreError('OVERLOADED', message, { details: { retryAfterMs: POLL_HOLD_MS } })
    }
    setTimer(served, POLL_HOLD_MS, () => {
      served.feed.release()
      setTimer(served, this.#expiryMs, () => this.forget(peer))
    })
    // A view would keep the memory of the whole frame.
    const added = poll.added.map(({ id, tp }) => ({ id, tp: new Uint8Array(tp) }))
    return await served.feed.poll({ added, removed: poll.removed })
  }

  forget(peer: number): void {
    const served = this.#byPeer.get(peer)
    this.#byPeer.delete(peer)
    clock.clear(served?.timer)
    served?.feed.close()
  }

  close(): void {
    for (const peer of this.#byPeer.keys()) this.forget(peer)
  }
}

function setTimer(served: ServedFeed, delayMs: number, task: () => void): void {
  clock.clear(served.timer)
  served.timer = clock.setTimeout(task, delayMs)
  served.timer.unref()
}
