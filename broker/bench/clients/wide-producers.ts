/**
 * Two idempotent producers that take turns, and write 20 MB/s to all partitions of a cluster. They
 * do not wait for answers, and follow the leaders.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Calls, callAtRate } from '../../../bench/harness/in-flight.ts'
import type { RequestOf } from '../../src/protocol/apis.ts'
import { batchBytes } from '../../test/batches.ts'
import { entryOf } from '../../test/history/collections.ts'
import { WireClient } from '../../test/support/wire-client.ts'
import { check, newProducerId, withSequence } from '../../test/support/wire-records.ts'
import { BACKOFF_MS, RETRIED } from './steady-producer.ts'
import { groupBy, type Place, placesOf } from './wide-topics.ts'

export const TURNS_PER_SECOND = 20
/** 16 divides the number. */
const TURN_MESSAGES = 1008
const MESSAGE_BYTES = 1000
const TRIES_MAX = 600

type TopicData = RequestOf<'Produce'>['topicData']

interface Sent {
  readonly topicData: TopicData
  resolve(): void
  reject(error: unknown): void
}

/** The requests for the partitions of one shard. After a failure all are sent again, in order. */
class Line {
  readonly #address: string
  readonly #place: Place
  readonly #unanswered = new Set<Sent>()
  #client: WireClient | undefined

  /** @param address of a broker that stays @param place any partition of the shard */
  constructor(address: string, place: Place, client: WireClient) {
    this.#address = address
    this.#place = place
    this.#client = client
  }

  send(topicData: TopicData): Promise<void> {
    return new Promise((resolve, reject) => {
      const sent = { topicData, resolve, reject }
      this.#unanswered.add(sent)
      if (this.#client !== undefined) this.#call(this.#client, sent).catch(reject)
    })
  }

  async #call(client: WireClient, sent: Sent): Promise<void> {
    const request = {
      transactionalId: null,
      acks: -1,
      timeoutMs: 30_000,
      topicData: sent.topicData,
    }
    // The connection ends with its broker.
    const answer = await client.call('Produce', 9, request).catch(() => undefined)
    if (client !== this.#client) return
    const codes = answer?.responses.flatMap(topic =>
      topic.partitionResponses.map(one => one.errorCode),
    )
    if (codes === undefined || codes.some(code => RETRIED.includes(code)))
      return await this.#sendAgain()
    for (const code of codes) check(code)
    this.#unanswered.delete(sent)
    sent.resolve()
  }

  async #sendAgain(): Promise<void> {
    this.close()
    const { topic, partition } = this.#place
    for (let tries = 0; this.#client === undefined; tries++) {
      if (tries === TRIES_MAX) throw new Error(`no broker leads ${topic}-${partition}`)
      await sleep(BACKOFF_MS)
      const places = await placesOf(this.#address)
      const leader = places.find(one => one.topic === topic && one.partition === partition)?.leader
      // Metadata may name a broker that has gone.
      if (leader !== undefined)
        this.#client = await WireClient.connect(leader).catch(() => undefined)
    }
    for (const sent of this.#unanswered) this.#call(this.#client, sent).catch(sent.reject)
  }

  close(): void {
    this.#client?.close()
    this.#client = undefined
  }
}

interface Target extends Place {
  readonly line: Line
  /** The next sequence of each producer. */
  readonly sequences: number[]
}

export class WideProducers implements Disposable {
  /** Messages that were acknowledged. */
  sent = 0
  readonly #targets: readonly Target[]
  readonly #ids: readonly number[]
  /** Counts the batches, which go to the partitions in turn. */
  #batches = 0
  #turns = 0

  private constructor(targets: readonly Target[], ids: readonly number[]) {
    this.#targets = targets
    this.#ids = ids
  }

  /** @param address of a broker that stays. Each broker must lead one shard. */
  static async connect(address: string): Promise<WideProducers> {
    const places = await placesOf(address)
    const lines = new Map<string | undefined, Line>()
    for (const [leader, [first]] of groupBy(places, one => one.leader)) {
      lines.set(leader, new Line(address, first, await WireClient.connect(leader ?? address)))
    }
    const targets = places.map(place => ({
      ...place,
      line: lines.get(place.leader) as Line,
      sequences: [0, 0],
    }))
    return new WideProducers(targets, [await newProducerId(address), await newProducerId(address)])
  }

  /**
   * @param batchMessages the least in a batch; with few partitions it has more
   * @returns how long each turn has waited for all its answers
   */
  async run(turns: number, batchMessages: number): Promise<Calls> {
    const batches = Math.min(this.#targets.length, Math.round(TURN_MESSAGES / batchMessages))
    return await callAtRate(turns, TURNS_PER_SECOND, () => this.#turn(batches))
  }

  /** Gives each partition at least one message. */
  async writeToAll(): Promise<void> {
    await this.run(Math.ceil(this.#targets.length / TURN_MESSAGES), 1)
  }

  async #turn(batches: number): Promise<void> {
    const producer = this.#turns++ % this.#ids.length
    const messages = Math.round(TURN_MESSAGES / batches)
    const timestamps = new Array<number>(messages).fill(Date.now())
    const batch = batchBytes({ timestamps, value: Buffer.alloc(MESSAGE_BYTES, 'waymark ') })
    const bySequence = new Map<number, Buffer[]>()
    const dataOf = ({ partition, sequences }: Target): TopicData[0]['partitionData'][0] => {
      const sequence = sequences[producer]
      const records = entryOf(bySequence, sequence, () => [
        withSequence(batch, this.#ids[producer], sequence),
      ])
      sequences[producer] += messages
      return { index: partition, records }
    }
    const due = Array.from(
      { length: batches },
      () => this.#targets[this.#batches++ % this.#targets.length],
    )
    const requests = Array.from(
      groupBy(due, one => one.line),
      ([line, own]) => {
        const byTopic = groupBy(own, one => one.topic)
        return line.send(
          Array.from(byTopic, ([name, all]) => ({ name, partitionData: all.map(dataOf) })),
        )
      },
    )
    await Promise.all(requests)
    this.sent += batches * messages
  }

  [Symbol.dispose](): void {
    for (const { line } of this.#targets) line.close()
  }
}
