/** A group of kafkajs that follows the lasting topics of a soak, and checks each record. */
import { createRequire } from 'node:module'
import kafkajs, { type Consumer, type EachBatchPayload, type Kafka } from 'kafkajs'
import type { Journal } from '../chaos/journal.ts'
import type { Ledger } from './ledger.ts'
import type { SoakTopic } from './soak-topic.ts'

const MEMBERS = 2

/** kafkajs 2.2.4 looks at each empty queue of requests every millisecond, which costs much CPU. */
function calmRequestQueues(): void {
  const { prototype } = createRequire(import.meta.url)('kafkajs/src/network/requestQueue/index.js')
  const schedule = prototype.scheduleCheckPendingRequests
  prototype.scheduleCheckPendingRequests = function () {
    if (this.pending.length > 0) schedule.call(this)
  }
}
calmRequestQueues()

export class SoakGroup implements AsyncDisposable {
  /** Records that its members have got, without repetitions. */
  records = 0
  readonly #groupId: string
  readonly #kafka: Kafka
  readonly #topics: ReadonlyMap<string, SoakTopic>
  readonly #journal: Journal
  /** The oldest first. */
  readonly #members: Consumer[] = []
  /** The offset after the last record that any member has got. */
  readonly #reached = new Map<Ledger, number>()

  constructor(address: string, groupId: string, topics: readonly SoakTopic[], journal: Journal) {
    this.#groupId = groupId
    this.#topics = new Map(topics.map(topic => [topic.name, topic]))
    this.#journal = journal
    this.#kafka = new kafkajs.Kafka({
      ...{ brokers: [address], logLevel: kafkajs.logLevel.NOTHING },
      ...{ connectionTimeout: 60_000, requestTimeout: 120_000, retry: { retries: 20 } },
    })
  }

  async start(): Promise<void> {
    await Promise.all(Array.from({ length: MEMBERS }, () => this.#join()))
  }

  async replaceMember(): Promise<void> {
    await this.#members.shift()?.disconnect()
    await this.#join()
  }

  async #join(): Promise<void> {
    const member = this.#kafka.consumer({
      ...{ groupId: this.#groupId, sessionTimeout: 60_000, heartbeatInterval: 1_000 },
      // Fetches that gather a second of records cost less than one for each batch.
      ...{ minBytes: 1024 * 1024, maxWaitTimeInMs: 1_000, allowAutoTopicCreation: false },
    })
    this.#members.push(member)
    await member.connect()
    await member.subscribe({ topics: [...this.#topics.keys()], fromBeginning: true })
    await member.run({ eachBatch: async payload => this.#onBatch(payload) })
  }

  #onBatch({ batch: { topic, partition, messages } }: EachBatchPayload): void {
    const ledger = (this.#topics.get(topic) as SoakTopic).ledgers[partition]
    const reader = `the group ${this.#groupId}`
    try {
      for (const { key, value, ...message } of messages) {
        const [offset, reached] = [Number(message.offset), this.#reached.get(ledger) ?? 0]
        const content = { key: key?.toString() ?? null, value: value?.toString() ?? null }
        ledger.expectRecord(offset, content, reader)
        if (offset < reached) continue
        ledger.expectGone(reached, offset, reader)
        this.#reached.set(ledger, offset + 1)
        this.records++
      }
    } catch (error) {
      this.#journal.problem(error)
    }
  }

  /** The partitions with acknowledged records that the group has yet to get. */
  behind(): string[] {
    const ledgers = [...this.#topics.values()].flatMap(topic => topic.ledgers)
    return ledgers
      .filter(one => one.firstNeeded(this.#reached.get(one) ?? 0, one.acknowledged) !== undefined)
      .map(({ name }) => name)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#members.splice(0).map(member => member.disconnect()))
  }
}
