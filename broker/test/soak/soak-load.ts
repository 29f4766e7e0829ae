/** The steady load of a soak: some 140 KB/s, to topics that stay and topics that come and go. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { TopicPartition } from '../../../src/index.ts'
import type { Dice } from '../../../test/support/dice.ts'
import { Counts } from '../chaos/counts.ts'
import type { Journal } from '../chaos/journal.ts'
import { now } from '../history/events.ts'
import { eventually } from '../history/topic-client.ts'
import { SoakGroup } from './soak-group.ts'
import { type SoakPlan, SoakTopic } from './soak-topic.ts'

const MIB = 1024 * 1024
/** Each topic gets a batch so often. */
const WRITE_MS = 700
const AUDIT_MS = 10_000
const MEMBER_MS = 60_000
const PASSING_LIFE_MS = 30_000
/** A lane that was held up makes good at most so many steps. */
const STEPS_BEHIND_MAX = 20

/** @param scale up to 1: shrinks all sizes and times */
function plansOf(scale: number): SoakPlan[] {
  const [retentionBytes, retentionMs] = [4 * MIB, 60_000].map(full => Math.round(full * scale))
  const keyDistance = 4 * Math.round(250 * scale)
  return [
    { name: 'sized-bucket', partitions: 4, acknowledge: 'bucket', retentionBytes },
    { name: 'sized-log', partitions: 4, acknowledge: 'log', retentionBytes },
    { name: 'aged', partitions: 3, acknowledge: 'bucket', retentionMs },
    { name: 'compacted-bucket', partitions: 2, acknowledge: 'bucket', keyDistance },
    { name: 'compacted-log', partitions: 2, acknowledge: 'log', keyDistance },
  ]
}

export interface LoadSettings {
  readonly address: string
  readonly scale: number
  readonly dice: Dice
  readonly journal: Journal
}

export class SoakLoad implements AsyncDisposable {
  readonly counts = new Counts()
  /** Acknowledged since the topics were filled. */
  batches = 0
  readonly #settings: LoadSettings
  readonly #topics: readonly SoakTopic[]
  readonly #groups: readonly SoakGroup[]
  readonly #stopping = new AbortController()
  readonly #lanes: Promise<void>[] = []
  #passing: SoakTopic | undefined

  constructor(settings: LoadSettings) {
    const { address, scale, journal } = settings
    this.#settings = settings
    this.#topics = plansOf(scale).map(plan => new SoakTopic(address, plan, journal.signal))
    this.#groups = [0, 1].map(i => {
      const own = this.#topics.filter((_, at) => at % 2 === i)
      return new SoakGroup(address, `group-${i + 1}`, own, journal)
    })
  }

  /** The partitions of all topics that exist. */
  get partitions(): TopicPartition[] {
    return [...this.#topics, ...(this.#passing ? [this.#passing] : [])].flatMap(
      ({ topicId, ledgers }) => ledgers.map((_, partition) => ({ topicId, partition })),
    )
  }

  /** Creates and fills the topics, and begins the load. */
  async start(): Promise<void> {
    const { scale } = this.#settings
    await Promise.all(this.#topics.map(topic => topic.create().then(() => topic.fill())))
    await Promise.all(this.#groups.map(group => group.start()))
    for (const topic of this.#topics) this.#repeat(WRITE_MS, dice => this.#write(topic, dice))
    this.#repeat(AUDIT_MS * scale, async dice => {
      const topic = dice.pick(this.#topics)
      await topic.audit(dice.below(topic.ledgers.length))
      this.counts.add('partitions read from their start')
    })
    this.#repeat(MEMBER_MS * scale, async dice => {
      await dice.pick(this.#groups).replaceMember()
      this.counts.add('members replaced')
    })
    this.#repeat(0, dice => this.#passTopic(dice))
  }

  async #write(topic: SoakTopic, dice: Dice): Promise<void> {
    await topic.write(dice.below(topic.ledgers.length))
    this.batches++
  }

  /** The whole life of a topic, in which a group has offsets. */
  async #passTopic(dice: Dice): Promise<void> {
    const { address, scale, journal } = this.#settings
    const acknowledge = dice.pick(['bucket', 'log'] as const)
    const plan = { name: `passing-${dice.below(1000)}`, partitions: dice.whole(1, 4), acknowledge }
    using topic = new SoakTopic(address, plan, journal.signal)
    await topic.create()
    this.#passing = topic
    for (let left = (PASSING_LIFE_MS * scale) / WRITE_MS; left > 0 && !this.#isOver; left--) {
      await Promise.all([this.#write(topic, dice), this.#wait(WRITE_MS)])
    }
    for (const [partition, { acknowledged }] of topic.ledgers.entries()) {
      await topic.audit(partition)
      await topic.client.commit('passers', partition, acknowledged)
    }
    this.#passing = undefined
    await topic.client.remove()
    this.counts.add('topics deleted')
  }

  get #isOver(): boolean {
    return this.#stopping.signal.aborted
  }

  async #wait(ms: number): Promise<void> {
    // The end of the load cuts the wait short.
    await sleep(Math.max(0, ms), undefined, { signal: this.#stopping.signal }).catch(() => {})
  }

  /** Steps follow a timetable, so that the load stays the same when the broker answers slower. */
  #repeat(intervalMs: number, step: (dice: Dice) => Promise<void>): void {
    const dice = this.#settings.dice.fork()
    const lane = async (): Promise<void> => {
      for (let dueAt = now() + dice.between(0, intervalMs); ; dueAt += intervalMs) {
        dueAt = Math.max(dueAt, now() - STEPS_BEHIND_MAX * intervalMs)
        await this.#wait(dueAt - now())
        if (this.#isOver) return
        await step(dice)
      }
    }
    this.#lanes.push(lane().catch(error => this.#settings.journal.problem(error)))
  }

  /** Ends the load, and waits until the groups have all records. @throws Error if one is stuck */
  async stop(): Promise<void> {
    const { signal } = this.#settings.journal
    this.#stopping.abort()
    await Promise.all(this.#lanes)
    const behind = (): string[] => this.#groups.flatMap(group => group.behind())
    await eventually(
      () => `the groups to read ${behind().join(', ')}`,
      () => signal.aborted || behind().length === 0,
    )
    for (const { records } of this.#groups) this.counts.add('records read by groups', records)
  }

  /** Reads all partitions. @throws Error for a lost record */
  async auditAll(): Promise<void> {
    for (const topic of this.#topics) {
      for (const [partition, { acknowledged }] of topic.ledgers.entries()) {
        this.counts.add(`records written to ${topic.name}`, acknowledged)
        this.counts.add(`records removed from ${topic.name}`, await topic.audit(partition))
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort()
    await Promise.all([...this.#lanes, ...this.#groups.map(group => group[Symbol.asyncDispose]())])
    for (const topic of this.#topics) topic[Symbol.dispose]()
  }
}
