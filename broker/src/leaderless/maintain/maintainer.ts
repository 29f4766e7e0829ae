/**
 * Takes the calls of maintain(), and runs their rounds. A round applies retention, and then
 * rewrites objects. The two have separate queues, so retention never waits for records.
 *
 * Invariants
 *  1. Each call is followed by a pass of retention that begins after it.
 *  2. At most WAITING_MAX rounds wait, however many calls come while one hangs.
 */
import { clock, integer, readFields, Slots, sharedRuns, withDefault } from 'waymark/internal'
import { groupBy } from '../collections.ts'
import type { MaintainedTopic, MaintenanceReport } from '../maintenance-types.ts'
import { expectArray, invalid, type LogParts, type WritableStore } from '../parts.ts'
import { Merges } from './merges.ts'
import { Retention } from './retention.ts'
import { Round, type Rule } from './round.ts'
import type { MaintainedLog, Topic } from './runs.ts'
import { type LogsInProgress, ShardRewrites } from './shard-rewrites.ts'
import { SparseObjects } from './sparse-objects.ts'

const WAITING_MAX = 16
/** Callers are asked for a round in this time, so older work is overdue. */
const INTERVAL_MS = 60_000
/** Kafka's limits are longs, and the largest one rounds to this number. */
const LONG_MAX = 2 ** 63
const SAFE_LIMIT = withDefault(-1, integer(-1))

/** The logs of each shard, from a pass of retention that began at this monotonic time. */
interface Retained {
  readonly shards: ReadonlyMap<number, readonly MaintainedLog[]>
  readonly begunAtMs: number
}

/** A round whose rewrites have not begun. Each call that joins it repeats its retention. */
interface Waiting {
  readonly round: Round
  join(): Promise<MaintenanceReport>
}

export class Maintainer {
  readonly #parts: LogParts<WritableStore>
  readonly #shards = new Map<number, ShardRewrites>()
  #lastRoundAtMs = 0
  readonly #retentions = new Slots(1)
  readonly #rewrites = new Slots(1)
  readonly #waiting: Waiting[] = []
  /** The newest limits of the topics whose rounds have not ended. */
  readonly #topics = new Map<string, Topic>()
  /** The last round without a failure has done all that was due at this monotonic time. */
  #caughtUpAtMs = clock.monotonicMs()

  constructor(parts: LogParts<WritableStore>) {
    this.#parts = parts
    if (parts.store.isStateless) return
    for (const rule of ['retention', 'merge', 'repack'] as const) {
      this.#noteCaughtUp(rule, this.#caughtUpAtMs)
    }
  }

  /** @throws INVALID_REQUEST */
  maintain(topics: readonly MaintainedTopic[]): Promise<MaintenanceReport> {
    const { store } = this.#parts
    const checked = checkTopics(store, topics)
    if (store.isStateless) {
      const error = invalid('maintain() can do nothing on a stateless node; call it on each member')
      return Promise.resolve({ ...new Round(this.#parts).report, errors: [error] })
    }
    const hasSameTopics = ({ round: { topicIds } }: Waiting): boolean =>
      topicIds.size === checked.length && checked.every(({ topicId }) => topicIds.has(topicId))
    const waiting =
      this.#waiting.find(hasSameTopics) ?? this.#waiting.at(WAITING_MAX - 1) ?? this.#enqueue()
    for (const topic of checked) {
      this.#topics.set(topic.topicId, topic)
      waiting.round.topicIds.add(topic.topicId)
    }
    return waiting.join()
  }

  #enqueue(): Waiting {
    const round = new Round(this.#parts)
    const retain = sharedRuns(() => this.#retentions.run(() => this.#retain(round)))
    let retained: Promise<Retained>
    const ended = this.#rewrites.run(async () => {
      // A free slot runs this at once, before the first call has joined.
      await undefined
      this.#waiting.shift()
      await this.#rewrite(round, await retained)
      this.#forgetLimits(round)
      return round.report
    })
    const join = (): Promise<MaintenanceReport> => {
      retained = retain()
      return ended
    }
    this.#waiting.push({ round, join })
    return { round, join }
  }

  async #retain(round: Round): Promise<Retained> {
    const begunAtMs = clock.monotonicMs()
    round.behind.delete('retention')
    const shards = await new Retention(round, this.#topics)
      .run()
      .catch(error => round.onError('retention', error, {}))
    if (!round.behind.has('retention')) this.#noteCaughtUp('retention', begunAtMs)
    return { shards: shards ?? new Map(), begunAtMs }
  }

  async #rewrite(round: Round, { shards, begunAtMs }: Retained): Promise<void> {
    const sparse = new SparseObjects(round, this.#lastRoundAtMs)
    this.#lastRoundAtMs = clock.wallMs()
    // Heavy shards stay apart, because more logs in a job would need a second copy.
    const groups = groupBy(shards, ([shard]) => (this.#rewritesOf(shard).isLight ? -1 : shard))
    for (const group of groups.values()) await this.#merge(round, new Map(group))
    // A later shard's merges may have left a shared object sparse for an earlier one.
    for (const [shard, logs] of shards) {
      await round.attempt('repack', shard, () =>
        this.#rewritesOf(shard).repack(round, logs, sparse),
      )
    }
    const { behind, report } = round
    if (!behind.has('gather') && !behind.has('merge')) this.#noteCaughtUp('merge', begunAtMs)
    if (!behind.has('repack')) this.#noteCaughtUp('repack', begunAtMs)
    if (behind.size === 0) this.#caughtUpAtMs = begunAtMs
    report.backlogMs = Math.max(
      0,
      Math.round(clock.monotonicMs() - this.#caughtUpAtMs - INTERVAL_MS),
    )
  }

  /** Merges the shards together, so each of their uploads is read once. */
  async #merge(round: Round, shards: Retained['shards']): Promise<void> {
    const begun: { shard: number; rewrites: ShardRewrites; logs: LogsInProgress }[] = []
    for (const [shard, all] of shards) {
      const rewrites = this.#rewritesOf(shard)
      const logs = await round.attempt('merge', shard, () => rewrites.beforeMerge(round, all))
      if (logs !== undefined) begun.push({ shard, rewrites, logs })
    }
    const merges = new Merges(round, new Map(begun.flatMap(({ logs }) => [...logs])))
    await merges.run().catch(error => round.onError('merge', error, { shards: [...shards.keys()] }))
    for (const { shard, rewrites, logs } of begun) {
      const appended = merges.appended.get(shard)
      await round.attempt('merge', shard, () => rewrites.afterMerge(round, logs, appended))
    }
  }

  /** In a new term, the stored marks may be ahead of this node's memory. */
  #rewritesOf(shard: number): ShardRewrites {
    const term = this.#parts.store.leaderOf(shard)?.term
    const known = this.#shards.get(shard)
    const rewrites = known && known.term === term ? known : new ShardRewrites(shard, term)
    this.#shards.set(shard, rewrites)
    return rewrites
  }

  /** The metric counts from this time, so it also rises while no round ends. */
  #noteCaughtUp(rule: Rule, atMs: number): void {
    this.#parts.observer.counts.upkeep[rule].dueSince = atMs + INTERVAL_MS
  }

  #forgetLimits({ topicIds }: Round): void {
    for (const id of topicIds) {
      if (!this.#waiting.some(({ round }) => round.topicIds.has(id))) this.#topics.delete(id)
    }
  }
}

function checkTopics(store: WritableStore, topics: readonly MaintainedTopic[]): Topic[] {
  expectArray(topics, 'topics')
  const named = new Set<string>()
  const topicId = (given: unknown, name: string): string => {
    const id = store.route({ topicId: given as string, partition: 0 }).topicId
    if (named.has(id)) throw invalid(`${name} names the topic ${id} a second time`)
    named.add(id)
    return id
  }
  const fields = { topicId, retentionMs: checkLimit, retentionBytes: checkBytesLimit }
  const givenAtMs = clock.wallMs()
  return Array.from(topics, (topic, i) => {
    return { givenAtMs, ...readFields<Omit<Topic, 'givenAtMs'>>(topic, `topics[${i}]`, fields) }
  })
}

/** As in Kafka, any negative size is no limit, whereas a time must be at least -1. */
function checkBytesLimit(value: unknown, name: string): number {
  const isNegative = Number.isInteger(value) && (value as number) < 0
  return isNegative ? -1 : checkLimit(value, name)
}

/** No log reaches a limit beyond the safe integers. */
function checkLimit(value: unknown, name: string): number {
  const isHuge = typeof value === 'number' && value > Number.MAX_SAFE_INTEGER && value <= LONG_MAX
  return isHuge ? -1 : SAFE_LIMIT(value, name)
}
