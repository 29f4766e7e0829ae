/**
 * Restores a broker from the bucket of one moment, and compares it with what clients had been told
 * by then. It must keep the promises of docs/restore.md:
 *
 *  1. Each record that was acknowledged or read is at its offset.
 *  2. No offset that a client has seen gets another record.
 *  3. A refused batch is absent, and a batch that is sent again is written once.
 *  4. Acknowledged changes of topics are there.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { MetastoreOptions } from 'waymark'
import { WireClient } from '../../bench/wire-client.ts'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { RecordBatch } from '../../src/protocol/record-batch.ts'
import { decodeBatch } from '../../src/testing/batches.ts'
import { check } from '../history/checker.ts'
import { type HistoryEvent, now, until } from '../history/events.ts'
import { TopicClient } from '../history/topic-client.ts'
import { readLogs, WireProducer } from '../history/wire-clients.ts'
import { describeTopics, type TopicState } from '../topic-calls.ts'
import { type Change, NotedBucket } from './noted-bucket.ts'
import type { Shape, TopicHistory } from './topic-life.ts'

/** Nothing is wrong with a restored broker's bucket, so a read that is stuck stays so. */
const STUCK_MS = 20_000
const NEVER_MS = 3_600_000

/** What has happened to a cluster and its bucket. */
export interface Past {
  readonly clusterId: string
  readonly changes: readonly Change[]
  readonly topics: readonly TopicHistory[]
}

export interface Verdict {
  /** Each begins with its kind. Empty: all was well. */
  readonly breaches: readonly string[]
  /** Records whose commits the bucket lacked. */
  readonly adopted: number
  /** Batches that were sent again, and were there already. */
  readonly recognised: number
  /** Of the restored cluster, until its disk was lost too. */
  readonly past: Past
}

/** A node with a temporary dataDir that brings only to its bucket what it is told to. */
export async function quietNode(
  objectStore: NotedBucket,
): Promise<{ metastore: MetastoreOptions } & AsyncDisposable> {
  const dataDir = await mkdtemp(join(tmpdir(), 'waymark-broker-test-'))
  const metastore: MetastoreOptions = {
    ...{ dataDir, objectStore, durability: 'os', workers: 1, ioThreads: { min: 1, max: 1 } },
    ...{ tailIntervalMs: NEVER_MS, flushIntervalMs: NEVER_MS, garbageIntervalMs: null },
  }
  return { metastore, [Symbol.asyncDispose]: () => rm(dataDir, { recursive: true }) }
}

/** Looks at a restored broker. @returns further breaches */
export type Inspection = (broker: Broker) => Promise<string[]>

/** @param time at which all disks are lost, by now() */
export async function checkRestore(
  past: Past,
  time = now(),
  inspect?: Inspection,
): Promise<Verdict> {
  const topics = past.topics.map(topic => topicUntil(topic, time))
  const bucket = await NotedBucket.after(past.changes.filter(change => change.time < time))
  await using node = await quietNode(bucket)
  const from = { clusterId: past.clusterId }
  await using broker = await Broker.restore({ metastore: node.metastore, from })
  const { adopted, gaps, clusterId } = broker.restored as NonNullable<Broker['restored']>
  const states = await describeTopics(await WireClient.connect(broker.address))
  const checks = topics.map(topic => {
    const state = states.find(({ name }) => name === topic.name)
    return new TopicCheck(topic, state)
  })
  await Promise.all(checks.map(one => one.run(broker.address)))
  return {
    breaches: [
      ...checks.flatMap(({ breaches }) => [...breaches]),
      ...gaps.map(({ topic, partition }) => `gap: ${topic}, partition ${partition}`),
      ...((await inspect?.(broker)) ?? []),
    ],
    adopted: adopted.records,
    recognised: checks.reduce((sum, { recognised }) => sum + recognised, 0),
    past: { clusterId, changes: [...bucket.changes], topics: checks.map(({ history }) => history) },
  }
}

function topicUntil({ name, changes, events, sent }: TopicHistory, time: number): TopicHistory {
  // A batch that is refused later must be absent too. Commits of groups may be lost.
  const isRefused = (event: HistoryEvent): boolean =>
    event.type === 'send' && event.outcome === 'failed'
  const others = events.filter(
    event => ['send', 'poll', 'end'].includes(event.type) && !isRefused(event),
  )
  return {
    name,
    changes: changes
      .filter(({ start }) => start <= time)
      .map(change => ({ ...change, isAcknowledged: change.isAcknowledged && change.end <= time })),
    events: [...events.filter(isRefused), ...until(others, time)],
    sent: sent.filter(({ start }) => start <= time),
  }
}

/** One topic in the restored broker. */
class TopicCheck {
  readonly breaches = new Set<string>()
  recognised = 0
  readonly #before: TopicHistory
  readonly #shape: Shape
  readonly #events: HistoryEvent[]

  constructor(before: TopicHistory, state: TopicState | undefined) {
    this.#before = before
    this.#shape =
      state === undefined ? null : { partitions: state.partitions, configs: state.configs }
    this.#events = [...before.events]
  }

  /** With what this check has done. */
  get history(): TopicHistory {
    const found = { shape: this.#shape, start: 0, end: 0, isAcknowledged: true }
    return { ...this.#before, changes: [found], events: this.#shape === null ? [] : this.#events }
  }

  async run(address: string): Promise<void> {
    this.#checkShape()
    if (this.#shape === null) return
    using client = new TopicClient([address], this.#before.name, this.#shape.partitions, STUCK_MS)
    // First, because a batch that is sent again would fill the place that it has lost.
    const values = await this.#checkLogs(client)
    if (this.breaches.size > 0) return
    await this.#sendAgain(client, values)
    const name = `after ${now()}`
    const producer = new WireProducer(client, event => this.#events.push(event), name, 'idempotent')
    const giveUp = AbortSignal.timeout(STUCK_MS)
    for (let partition = 0; partition < client.partitions; partition++) {
      await producer.step(partition, 1, giveUp)
    }
    if (giveUp.aborted) this.#report('stuck', 'new records are not taken')
    await this.#checkLogs(client)
  }

  #report(kind: string, message: string): void {
    this.breaches.add(`${kind}: ${this.#before.name}, ${message}`)
  }

  #checkShape(): void {
    const { changes, events } = this.#before
    const shapes: Shape[] = [null, ...changes.map(({ shape }) => shape)]
    const allowed = shapes.slice(changes.findLastIndex(({ isAcknowledged }) => isAcknowledged) + 1)
    if (!allowed.some(shape => isDeepStrictEqual(shape, this.#shape))) {
      const [is, should] = [this.#shape, allowed].map(value => JSON.stringify(value))
      this.#report('topic', `it is ${is}, and must be one of ${should}`)
    }
    const mayBeDeleted = changes.at(-1)?.shape === null
    if (this.#shape === null && mayBeDeleted) return
    for (const event of events) {
      const hasRecords =
        event.type === 'poll' || (event.type === 'send' && event.outcome === 'done')
      if (!hasRecords || event.partition < (this.#shape?.partitions ?? 0)) continue
      this.#report('lost', `partition ${event.partition}: it had records, and does not exist`)
    }
  }

  /** @returns the values of the records */
  async #checkLogs(client: TopicClient): Promise<Set<string>> {
    const logs = await readLogs(client, STUCK_MS)
    for (const { kind, message } of check([...this.#events, ...logs])) {
      // Polls count only for what they have read: the history lacks the groups' other events.
      if (kind !== 'skip' && kind !== 'backwards') this.#report(kind, message)
    }
    for (const event of this.#events) {
      if (event.type !== 'end' || event.offset <= (logs.at(event.partition)?.endOffset ?? 0))
        continue
      this.#report('lost', `partition ${event.partition}: its end was ${event.offset}`)
    }
    return new Set(logs.flatMap(({ records }) => records.map(([, value]) => value)))
  }

  /** The producer has not heard of its last batches to each partition, whatever became of them. */
  async #sendAgain(client: TopicClient, present: ReadonlySet<string>): Promise<void> {
    const last = new Map(this.#before.sent.map(({ partition, batches }) => [partition, batches]))
    for (const [partition, batches] of last) {
      if (partition >= client.partitions) continue
      const answers = await client.produce(partition, batches)
      for (const [i, batch] of batches.entries()) {
        const values = valuesOf(batch)
        const answer = answers[i]
        if (answer?.errorCode !== ERROR.NONE) {
          this.#report('retry', `"${values[0]}" is sent again, and gets ${answer?.errorCode}`)
          continue
        }
        if (present.has(values[0])) this.recognised++
        for (const [at, value] of values.entries()) this.#acknowledge(value, answer.baseOffset + at)
      }
    }
  }

  #acknowledge(value: string, offset: number): void {
    const at = this.#events.findIndex(event => event.type === 'send' && event.value === value)
    const send = this.#events[at]
    if (send?.type !== 'send') throw new Error(`the history has no send of "${value}"`)
    if (send.outcome !== 'done') this.#events[at] = { ...send, outcome: 'done', offset, end: now() }
    else if (send.offset !== offset) {
      this.#report('retry', `"${value}" was acknowledged at ${send.offset}, and now at ${offset}`)
    }
  }
}

function valuesOf(batch: Buffer): string[] {
  const records = decodeBatch(new RecordBatch(batch), 0, 2 ** 30, bytes => bytes.toString())
  return Array.from(records, ({ value }) => value ?? '')
}
