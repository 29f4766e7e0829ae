/**
 * The partitions of one shard that consumers read from this follower. It lives from the first such
 * fetch until nobody reads, or until any failure: the leader then decides where consumers go.
 */
import { type Logger, type Metastore, MetastoreError } from 'waymark'
import { clock, sleep } from 'waymark/internal'
import type { ExtentReader } from '../log/read/extent-reader.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { FollowerLog } from './follower-log.ts'
import { inTime } from './in-time.ts'

/** Between two checks that the replica keeps up. */
const CHECK_MS = 250
/** Extents are new, and unused logs are kept, for one to two of these times. */
const AGE_MS = 5000
/** Logs whose offsets are read side by side. */
const UPDATES_MAX = 256
/** A pause after reading all offsets, so many times as long, leaves the thread to other work. */
const PAUSE_RATIO = 3
const PAUSE_MS_MAX = 50

export interface FollowerParts {
  readonly store: Metastore
  readonly topics: { byId(topicId: string): unknown }
  readonly extents: ExtentReader
  readonly logger: Logger
}

export class FollowedShard {
  readonly shard: number
  readonly #parts: FollowerParts
  /** By topic id and partition number. */
  readonly #logs = new Map<string, FollowerLog>()
  readonly #end = new AbortController()
  /** Resolves when the replica has caught up for the first time, or this object has ended. */
  readonly #ready: Promise<void>

  constructor(parts: FollowerParts, shard: number) {
    this.#parts = parts
    this.shard = shard
    this.#ready = this.#begin().catch(this.#fail)
  }

  get hasEnded(): boolean {
    return this.#end.signal.aborted
  }

  async #begin(): Promise<void> {
    await this.#catchUp()
    this.#followWrites().catch(this.#fail)
    this.#keepChecking().catch(this.#fail)
  }

  /** As open(), but undefined when the log has to be read first. */
  get(topicId: string, partition: number): FollowerLog | undefined {
    const log = this.#logs.get(`${topicId}/${partition}`)
    if (log === undefined || log.loading !== undefined) return undefined
    log.isUsed = true
    return log
  }

  /** @throws KafkaError NOT_LEADER_OR_FOLLOWER */
  async open(topicId: string, partition: number): Promise<FollowerLog> {
    await this.#ready
    this.#end.signal.throwIfAborted()
    const key = `${topicId}/${partition}`
    const { store } = this.#parts
    const log = this.#logs.get(key) ?? new FollowerLog(store.partition(topicId, partition))
    this.#logs.set(key, log)
    await log.loading?.catch(this.#fail)
    if (log.dropped !== undefined) throw log.dropped
    return log
  }

  /** Resolves when the logs have all that was acknowledged before the call, or are dropped. */
  async confirm(logs: readonly FollowerLog[]): Promise<void> {
    await this.#catchUp()
      .then(() => this.#update(logs))
      .catch(this.#fail)
  }

  #catchUp(): Promise<void> {
    const { store } = this.#parts
    const timeoutMs = 2 * store.electionTimeoutMs
    return store.catchUp(this.shard, { signal: this.#end.signal, timeoutMs })
  }

  /** Wakes the fetches of the partitions that have changed, after each write to the shard. */
  async #followWrites(): Promise<void> {
    const { signal } = this.#end
    for (let sequence = 0; ; ) {
      sequence = await this.#parts.store.waitForSequence(this.shard, sequence + 1, { signal })
      const begunAt = clock.monotonicMs()
      await this.#update([...this.#logs.values()])
      const pauseMs = Math.min(PAUSE_RATIO * (clock.monotonicMs() - begunAt), PAUSE_MS_MAX)
      if (pauseMs >= 1) await sleep(pauseMs, { signal, ref: false })
    }
  }

  async #update(logs: readonly FollowerLog[]): Promise<void> {
    for (let at = 0; at < logs.length; at += UPDATES_MAX) {
      await inTime(Promise.all(logs.slice(at, at + UPDATES_MAX).map(log => log.update())))
    }
  }

  async #keepChecking(): Promise<void> {
    const { signal } = this.#end
    for (let agedAt = clock.monotonicMs(); ; ) {
      await sleep(CHECK_MS, { signal, ref: false })
      await this.#catchUp()
      this.#drop(log => this.#parts.topics.byId(log.handle.topicId) === undefined, 'it is deleted')
      if (clock.monotonicMs() < agedAt + AGE_MS) continue
      agedAt = clock.monotonicMs()
      this.#drop(log => !log.isUsed && log.watchers.size === 0, 'it was idle')
      for (const log of this.#logs.values()) log.age()
      if (this.#logs.size === 0) return this.end('the shard was idle')
    }
  }

  #drop(isOver: (log: FollowerLog) => boolean, why: string): void {
    let error: KafkaError | undefined
    for (const [key, log] of this.#logs) {
      if (!isOver(log)) continue
      this.#logs.delete(key)
      error ??= notFollowing(why)
      log.drop(error)
    }
  }

  readonly #fail = (err: unknown): void => {
    if (this.hasEnded) return
    if (!(err instanceof MetastoreError || err instanceof KafkaError)) {
      this.#parts.logger.error({ err, shard: this.shard }, 'a follower has failed')
    }
    this.end(err instanceof Error ? err.message : String(err))
  }

  /** Ends the fetches that wait. */
  end(why: string): void {
    this.#end.abort(notFollowing(why))
    this.#drop(() => true, why)
  }
}

export function notFollowing(why: string): KafkaError {
  const message = `this follower does not serve the partition: ${why}`
  return new KafkaError(ERROR.NOT_LEADER_OR_FOLLOWER, message)
}
