/**
 * Takes the calls of maintain(), and runs their rounds. A round applies retention, and then
 * rewrites objects. The two have separate queues, so retention never waits for records.
 *
 * Invariants
 *  1. Each call is followed by a pass of retention that begins after it.
 *  2. At most WAITING_MAX rounds wait, however many calls come while one hangs.
 */
import { clock, integer, readFields, Slots, sharedRuns, withDefault } from 'waymark/internal'
import { newRoundMemory, Rewrites } from './maintenance.ts'
import type { MaintainedTopic, MaintenanceReport } from './maintenance-types.ts'
import { expectArray, invalid, type LogParts, type WritableStore } from './parts.ts'
import { type RetainedLog, Retention } from './retention.ts'
import { Round, type Rule } from './round.ts'
import type { Topic } from './runs.ts'

const WAITING_MAX = 16
/** Callers are asked for a round in this time, so older work is overdue. */
const INTERVAL_MS = 60_000
/** Kafka's limits are longs, and the largest one rounds to this number. */
const LONG_MAX = 2 ** 63
const SAFE_LIMIT = withDefault(-1, integer(-1))

/** The logs of each shard, from a pass of retention that began at this monotonic time. */
interface Retained {
  readonly shards: ReadonlyMap<number, readonly RetainedLog[]>
  readonly begunAtMs: number
}

/** A round whose rewrites have not begun. Each call that joins it repeats its retention. */
interface Waiting {
  readonly round: Round
  join(): Promise<MaintenanceReport>
}

export class Maintainer {
  readonly #parts: LogParts<WritableStore>
  readonly #roundMemory = newRoundMemory()
  readonly #retentions = new Slots(1)
  readonly #rewrites = new Slots(1)
  readonly #waiting: Waiting[] = []
  /** The newest limits of the topics whose rounds have not ended. */
  readonly #topics = new Map<string, Topic>()
  /** The last round without a failure has done all that was due at this monotonic time. */
  #caughtUpAtMs = clock.monotonicMs()

  constructor(parts: LogParts<WritableStore>) {
    this.#parts = parts
    if (isStateless(parts.store)) return
    for (const rule of ['retention', 'merge', 'repack'] as const) {
      this.#noteCaughtUp(rule, this.#caughtUpAtMs)
    }
  }

  /** @throws INVALID_REQUEST */
  maintain(topics: readonly MaintainedTopic[]): Promise<MaintenanceReport> {
    const { store } = this.#parts
    const checked = checkTopics(store, topics)
    if (isStateless(store)) {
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
    await new Rewrites(round, this.#roundMemory).run(shards)
    const { behind, report } = round
    if (!behind.has('gather') && !behind.has('merge')) this.#noteCaughtUp('merge', begunAtMs)
    if (!behind.has('repack')) this.#noteCaughtUp('repack', begunAtMs)
    if (behind.size === 0) this.#caughtUpAtMs = begunAtMs
    report.backlogMs = Math.max(
      0,
      Math.round(clock.monotonicMs() - this.#caughtUpAtMs - INTERVAL_MS),
    )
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

function isStateless(store: WritableStore): boolean {
  return 'isStateless' in store && store.isStateless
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
  const fields = { topicId, retentionMs: checkLimit, retentionBytes: checkLimit }
  const givenAtMs = clock.wallMs()
  return Array.from(topics, (topic, i) => {
    return { givenAtMs, ...readFields<Omit<Topic, 'givenAtMs'>>(topic, `topics[${i}]`, fields) }
  })
}

/** No log reaches a limit beyond the safe integers. */
function checkLimit(value: unknown, name: string): number {
  const isHuge = typeof value === 'number' && value > Number.MAX_SAFE_INTEGER && value <= LONG_MAX
  return isHuge ? -1 : SAFE_LIMIT(value, name)
}
