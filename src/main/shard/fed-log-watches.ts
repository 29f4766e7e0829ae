/**
 * The source of changes (watch-index.ts) on a thread or node that does not see a shard's commits.
 * It subscribes to each watched log once, at a feed (log-feed.ts) of the owner or the leader.
 *
 * Invariants
 *  1. While there are logs, a poll is in flight or planned. A second one only brings an update.
 *  2. A log keeps the sequence of its last change, for the watchers that come later.
 *  3. After a failure, a new feed gets all logs. It begins each with a change, so none is lost.
 */
import { toHex } from '../../codec/bytes.ts'
import { backoffMs } from '../../shared/backoff.ts'
import { clock, microtask, type Timer } from '../../shared/clock.ts'
import { type Feed, type FeedChange, POLL_LOGS_MAX } from './log-feed.ts'
import { anyChange, type LogWatcher, WatchIndex } from './watch-index.ts'

/** A log stays at least so long after its last watcher, because the next fetch names it again. */
const LINGER_MS = 500
const RETRY_MS_MIN = 20
const RETRY_MS_MAX = 500

interface FedLog {
  readonly id: number
  readonly tp: Uint8Array
  sequence: number
  /** It has had no watcher since the last sweep. */
  isIdle: boolean
}

interface Subscription {
  readonly feed: Feed
  /** The feed has not been told of these yet. */
  readonly added: Set<FedLog>
  readonly removed: number[]
  pollCount: number
}

/** The router gives all fetches of a partition the same bytes, so most names are found here. */
const names = new WeakMap<Uint8Array, string>()

export class FedLogWatches {
  readonly #openFeed: () => Feed
  /** Its keys are the ids of the logs. */
  readonly #index = new WatchIndex()
  readonly #byName = new Map<string, FedLog>()
  readonly #byId = new Map<number, FedLog>()
  #lastId = 0
  #subscription: Subscription | undefined
  #isPollPlanned = false
  #failures = 0
  #retryTimer: Timer | undefined
  #sweepTimer: Timer | undefined

  constructor(openFeed: () => Feed) {
    this.#openFeed = openFeed
  }

  add(watcher: LogWatcher): void {
    let sequence = 0
    this.#index.add(watcher, tp => {
      const log = this.#byName.get(nameOf(tp)) ?? this.#addLog(tp)
      log.isIdle = false
      sequence = Math.max(sequence, log.sequence)
      return log.id
    })
    watcher.changed(anyChange(sequence))
  }

  remove(watcher: LogWatcher): void {
    this.#index.remove(watcher)
    this.#planSweep()
  }

  /** Ends the subscription, and leaves no timer. @returns the watchers that it had */
  drain(): LogWatcher[] {
    this.#closeFeed()
    clock.clear(this.#sweepTimer)
    this.#sweepTimer = undefined
    this.#byName.clear()
    this.#byId.clear()
    return this.#index.drain()
  }

  /** Goes on with a new feed. */
  restart(): void {
    this.#closeFeed()
    this.#planPoll()
  }

  #closeFeed(): void {
    this.#subscription?.feed.close()
    this.#subscription = undefined
    clock.clear(this.#retryTimer)
    this.#retryTimer = undefined
  }

  #addLog(tp: Uint8Array): FedLog {
    const log = { id: ++this.#lastId, tp, sequence: 0, isIdle: false }
    this.#byName.set(nameOf(tp), log)
    this.#byId.set(log.id, log)
    this.#subscription?.added.add(log)
    this.#planPoll()
    return log
  }

  #planSweep(): void {
    if (this.#sweepTimer !== undefined || this.#byId.size === this.#index.logs.size) return
    this.#sweepTimer = clock.setTimeout(() => this.#sweep(), LINGER_MS)
    this.#sweepTimer.unref()
  }

  #sweep(): void {
    this.#sweepTimer = undefined
    const subscription = this.#subscription
    for (const [name, log] of this.#byName) {
      if (log.isIdle) {
        this.#byName.delete(name)
        this.#byId.delete(log.id)
        if (subscription?.added.delete(log) === false) subscription.removed.push(log.id)
      } else log.isIdle = !this.#index.logs.has(log.id)
    }
    if (this.#byId.size === 0) this.#closeFeed()
    this.#planSweep()
    this.#planPoll()
  }

  #planPoll(): void {
    if (this.#isPollPlanned) return
    this.#isPollPlanned = true
    microtask(() => {
      this.#isPollPlanned = false
      if (this.#byId.size === 0 || this.#retryTimer !== undefined) return
      this.#subscription ??= {
        feed: this.#openFeed(),
        added: new Set(this.#byId.values()),
        removed: [],
        pollCount: 0,
      }
      const { added, removed, pollCount } = this.#subscription
      if (pollCount < (added.size + removed.length > 0 ? 2 : 1)) void this.#poll(this.#subscription)
    })
  }

  async #poll(subscription: Subscription): Promise<void> {
    const added: FedLog[] = []
    for (const log of subscription.added) {
      subscription.added.delete(log)
      if (added.push(log) === POLL_LOGS_MAX) break
    }
    const removed = subscription.removed.splice(0, POLL_LOGS_MAX)
    subscription.pollCount++
    const changes = await subscription.feed.poll({ added, removed }).catch(() => undefined)
    subscription.pollCount--
    if (subscription !== this.#subscription) return
    if (changes === undefined) this.#retryLater()
    else this.#tell(changes)
  }

  #retryLater(): void {
    this.#closeFeed()
    const delayMs = backoffMs(++this.#failures, RETRY_MS_MIN, RETRY_MS_MAX)
    this.#retryTimer = clock.setTimeout(() => this.restart(), delayMs)
    this.#retryTimer.unref()
  }

  #tell(changes: readonly FeedChange[]): void {
    this.#failures = 0
    this.#planPoll()
    for (const change of changes) {
      const log = this.#byId.get(change.id)
      if (log !== undefined) log.sequence = Math.max(log.sequence, change.sequence)
      this.#index.logs.get(change.id)?.tell(change)
    }
  }
}

function nameOf(tp: Uint8Array): string {
  const known = names.get(tp)
  if (known !== undefined) return known
  const name = toHex(tp)
  names.set(tp, name)
  return name
}
