/** All clients of one topic: the wire clients in this process, and the programs beside it. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Dice } from '../../../test/support/dice.ts'
import { type HistoryEvent, now, type OnEvent } from '../history/events.ts'
import { eventually, TopicClient } from '../history/topic-client.ts'
import { type NextKey, WireConsumer, WireProbe, WireProducer } from '../history/wire-clients.ts'
import { Child } from './child.ts'
import type { Counts } from './counts.ts'
import type { Journal } from './journal.ts'
import type { Program, ProgramSettings } from './programs.ts'
import { Progress } from './progress.ts'

export const PARTITIONS = 6
/** A light load: the faults need operations under way, not many of them. */
const PACE = { sendIntervalMs: 700, commitIntervalMs: 1_500, memberLifeMs: 25_000 }
const POLL_INTERVAL_MS = 250
const PROBE_INTERVAL_MS = 500
/** Short, so that a paused broker wakes to questions that are newer than its successor's writes. */
const PROBE_TIMEOUT_MS = 1_500

const SWITCH_INTERVAL_MS = 4_000
export const ACKNOWLEDGE = 'waymark.acknowledge'

export interface TopicPlan {
  /** switched: it changes between the two others under load. */
  readonly acknowledge: 'bucket' | 'log' | 'switched'
  /** Its other configs. */
  readonly configs: Readonly<Record<string, string>>
}

export function isCompacted({ configs }: TopicPlan): boolean {
  return configs['cleanup.policy'] === 'compact'
}

/** A key is written a few times and then left alone, so that a mistake stays to be seen. */
function passingKeys(dice: Dice): NextKey {
  let records = 0
  return () => ({ key: `key ${(records++ >> 5) + dice.below(3)}`, isTombstone: dice.chance(30) })
}

export interface WorkloadSettings {
  readonly addresses: readonly string[]
  readonly topic: string
  readonly plan: TopicPlan
  readonly programs: readonly Program[]
  /** Gets the logs of the programs. */
  readonly directory: string
  readonly journal: Journal
  readonly dice: Dice
  readonly onEvent: OnEvent
}

export class Workload implements AsyncDisposable {
  readonly topic: string
  readonly topicId: string
  readonly plan: TopicPlan
  readonly #settings: WorkloadSettings
  readonly #progress: Progress
  readonly #stopping = new AbortController()
  /** The consumer's is the first. */
  readonly #clients: TopicClient[] = []
  readonly #loops: Promise<void>[] = []
  readonly #children: readonly Child[]
  #isKilled = false

  private constructor(settings: WorkloadSettings, topicId: string) {
    this.#settings = settings
    this.topic = settings.topic
    this.topicId = topicId
    this.plan = settings.plan
    const names = settings.programs.map(({ name }) => name)
    const producers = names.flatMap(name => [`${name} idempotent`, `${name} retrying`])
    const groups = ['wire', ...names].map(name => this.#groupOf(name))
    this.#progress = new Progress(
      PARTITIONS,
      ['wire idempotent', 'wire once', ...producers],
      groups,
    )
    this.#startWireClients(groups)
    this.#children = settings.programs.map(program => this.#startProgram(program))
  }

  /** Creates the topic. */
  static async start(settings: WorkloadSettings): Promise<Workload> {
    using client = new TopicClient(settings.addresses, settings.topic, PARTITIONS)
    const { acknowledge, configs } = settings.plan
    const first = acknowledge === 'log' ? { [ACKNOWLEDGE]: 'log' } : {}
    return new Workload(settings, await client.create({ ...configs, ...first }))
  }

  /** What the clients have done, by names. */
  get counts(): Counts {
    this.#progress.counts.set("changes of partitions' leaders", this.#clients[0].leaderChanges)
    return this.#progress.counts
  }

  #groupOf(name: string): string {
    return `${this.#settings.topic}-${name}`
  }

  readonly #onEvent: OnEvent = event => {
    this.#progress.add(event)
    this.#settings.onEvent(event)
  }

  #startWireClients(groups: readonly string[]): void {
    const { addresses, topic } = this.#settings
    const newClient = (timeoutMs?: number): TopicClient => {
      const client = new TopicClient(addresses, topic, PARTITIONS, timeoutMs)
      this.#clients.push(client)
      return client
    }
    const consumer = new WireConsumer(newClient(), this.#onEvent, this.#groupOf('wire'))
    this.#repeat(POLL_INTERVAL_MS, async dice => {
      const partition = dice.below(PARTITIONS)
      await consumer.poll(partition)
      if (dice.chance(25)) await consumer.commit(partition)
    })
    const nextKey = isCompacted(this.plan) ? passingKeys(this.#settings.dice.fork()) : undefined
    for (const mode of ['idempotent', 'once'] as const) {
      const producer = new WireProducer(newClient(), this.#onEvent, `wire ${mode}`, mode, nextKey)
      this.#repeat(PACE.sendIntervalMs, dice =>
        producer.step(dice.below(PARTITIONS), dice.whole(1, 3), this.#stopping.signal),
      )
    }
    for (const address of addresses) {
      const probe = new WireProbe(newClient(PROBE_TIMEOUT_MS), this.#onEvent, address)
      this.#repeat(PROBE_INTERVAL_MS, dice =>
        probe.step(dice.below(PARTITIONS), dice.pick(groups), this.#progress.ends),
      )
    }
    if (this.plan.acknowledge === 'switched') this.#startSwitching(newClient())
  }

  #startSwitching(client: TopicClient): void {
    let next = 'log'
    this.#repeat(SWITCH_INTERVAL_MS, async () => {
      if (!(await client.configure(ACKNOWLEDGE, next))) return
      this.#settings.journal.note(`${this.topic} is switched to ${next}`)
      this.#progress.counts.add(`topics switched to ${next}`)
      next = next === 'log' ? 'bucket' : 'log'
    })
  }

  #repeat(intervalMs: number, step: (dice: Dice) => Promise<void>): void {
    const dice = this.#settings.dice.fork()
    const loop = async (): Promise<void> => {
      const { signal } = this.#stopping
      while (!signal.aborted) {
        await step(dice)
        // The end of the workload cuts the wait short.
        await sleep(intervalMs, undefined, { signal }).catch(() => {})
      }
    }
    this.#loops.push(loop().catch(error => this.#settings.journal.problem(error)))
  }

  #startProgram({ name, command }: Program): Child {
    const { addresses: brokers, topic, directory, journal } = this.#settings
    const group = this.#groupOf(name)
    const own: ProgramSettings = { name, brokers, topic, partitions: PARTITIONS, group, ...PACE }
    const startedAt = now()
    const onLine = (line: string): void => {
      try {
        const event = JSON.parse(line) as HistoryEvent
        if (event.start < startedAt || event.end > now()) throw new Error('its clock is another')
        this.#onEvent(event)
      } catch (error) {
        // The last line of a killed program may be cut off.
        if (!this.#isKilled) journal.problem(`${name} has printed ${line}: ${error}`)
      }
    }
    const logFile = join(directory, `${group}.log`)
    const child = new Child([...command, JSON.stringify(own)], { logFile, onLine })
    void child.ended.then(status => {
      if (this.#isKilled || (child.isEnding && status === 0)) return
      journal.problem(`${name} has ended with ${status}: see ${logFile}`)
    })
    return child
  }

  /**
   * Waits until every producer and group has written again, and every group has read what was
   * acknowledged by now. @throws Error if a client is stuck
   */
  async drain(): Promise<void> {
    const [since, ends] = [now(), [...this.#progress.ends]]
    const behind = (): string[] => this.#progress.behind(since, ends)
    await eventually(
      () => `the progress of ${behind().join(', ')}`,
      () => {
        this.#settings.journal.signal.throwIfAborted()
        return behind().length === 0
      },
    )
  }

  /** Lets the clients finish, which needs a healthy cluster. Afterwards the history is whole. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await Promise.all([...this.#loops, ...this.#children.map(child => child.end('stdin'))])
    for (const client of this.#clients) client[Symbol.dispose]()
  }

  /** Ends the clients at once. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isKilled = true
    this.#stopping.abort()
    for (const client of this.#clients) client[Symbol.dispose]()
    await Promise.all([...this.#loops, ...this.#children.map(child => child.end('SIGKILL'))])
  }
}
