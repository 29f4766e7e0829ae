/**
 * Goal: `read_committed` consumers with racks see each committed record once and no other, during
 * compaction and DeleteRecords, and while their follower is cut off.
 * Method: one producer's transactions beside consumers that never pause; the history is checked.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ERROR } from '../../src/protocol/errors.ts'
import { TIMEOUT } from '../cluster/calls.ts'
import { Members } from '../cluster/members.ts'
import { now, type ReadRecord } from '../history/events.ts'
import { eventually } from '../history/topic-client.ts'
import { checkTransactions } from '../history/transaction-check.ts'
import type { TransactionEvent } from '../history/transaction-events.ts'
import { TRANSACTION_PARTITIONS, TransactionClients } from '../history/transaction-topics.ts'
import { Transactor } from '../history/transactor.ts'
import { readSteadyLogs, recordsFrom } from '../history/wire-clients.ts'
import { consumerOf } from '../history/wire-loop.ts'
import { call, until } from '../support/kit.ts'

const RACKS = ['a', 'b', 'c']
/** Broker 1 in rack a is cut off. The consumer without a rack reads from the leaders. */
const CONSUMERS = ['a', 'b', '']
const TOPICS = { input: 'trimmed', outputs: ['compacted'] }
const PARTITIONS = [...new Array(TRANSACTION_PARTITIONS).keys()]
const COMPACTION = {
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0.01',
  'segment.ms': '100',
}
const POLL_MS = 30

class Scene implements AsyncDisposable {
  readonly events: TransactionEvent[] = []
  readonly own: TransactionClients
  /** By the consumer's rack. */
  readonly readers = new Map<string, TransactionClients>()
  readonly #addresses: readonly string[]
  readonly #end = new AbortController()
  readonly #loops: Promise<void>[] = []
  #transactor: Transactor | undefined
  #rounds = 0

  constructor(addresses: readonly string[]) {
    this.#addresses = addresses
    this.own = new TransactionClients(addresses, TOPICS)
  }

  readonly #onEvent = (event: TransactionEvent): void => void this.events.push(event)

  async start(): Promise<void> {
    await this.own.input.create()
    await this.own.outputs[0].create(COMPACTION)
    const settings = {
      client: 'producer',
      protocol: 'KIP-890',
      timeoutMs: 600_000,
      via: this.own.input,
      onEvent: this.#onEvent,
      signal: this.#end.signal,
    } as const
    this.#transactor = await Transactor.start(settings, 'producer')
    for (const rack of CONSUMERS) {
      const clients = new TransactionClients(this.#addresses, TOPICS)
      this.readers.set(rack, clients)
      for (const client of clients.all) {
        client.rack = rack
        const consumer = consumerOf(client, this.#onEvent, `rack ${rack}`)
        this.#repeat(partition => consumer.poll(partition))
      }
    }
    this.#repeat(partition => this.#readFromStart(partition))
  }

  #repeat(step: (partition: number) => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      for (let turn = 0; !this.#end.signal.aborted; turn++) {
        await Promise.all([step(turn % PARTITIONS.length), sleep(POLL_MS)])
      }
    }
    this.#loops.push(loop())
  }

  /** Reads the records that DeleteRecords is about to remove. */
  async #readFromStart(partition: number): Promise<void> {
    const { input } = this.readers.get('b') as TransactionClients
    const [start, offset] = [now(), await input.startOf(partition)]
    if (offset === undefined) return
    const { records } = recordsFrom(offset, (await input.fetch(partition, offset))?.records ?? [])
    const poll = { client: 'late', group: 'rack b', topic: input.topic, partition, records }
    this.#onEvent({ type: 'poll', ...poll, mayJump: true, start, end: now() })
  }

  polled(rack: string, topic: string, partition: number): ReadRecord[] {
    return this.events.flatMap(event => {
      if (event.type !== 'poll' || event.client !== 'wire') return []
      const isOwn = event.group === `rack ${rack}` && event.topic === topic
      return isOwn && event.partition === partition ? event.records : []
    })
  }

  /** An aborted and a committed transaction. Resolves when all consumers have read the second. */
  async round(): Promise<void> {
    const transactor = this.#transactor as Transactor
    for (const outcome of ['aborted', 'committed'] as const) {
      const keys = ['again', `once ${this.#rounds++}`].map(key => ({ key, isTombstone: false }))
      const writes = this.own.all.flatMap(to => PARTITIONS.map(p => transactor.write(to, p, keys)))
      await Promise.all(writes)
      // The consumers get a chance to pass the open transaction.
      await sleep(POLL_MS * PARTITIONS.length)
      await transactor.end(outcome)
    }
    const { writes = [] } = this.events.findLast(event => event.type === 'commitAsked') ?? {}
    await until('all consumers have the transaction', () =>
      writes.every(({ topic, partition, offset }) =>
        CONSUMERS.every(rack => (this.polled(rack, topic, partition).at(-1)?.[0] ?? -1) >= offset),
      ),
    )
  }

  /** Deletes all that the consumers have read, but for the last record. */
  async deleteRecords(): Promise<void> {
    for (const partitionIndex of PARTITIONS) {
      const [offset] = this.polled('', TOPICS.input, partitionIndex).at(-1) as ReadRecord
      const topics = [{ name: TOPICS.input, partitions: [{ partitionIndex, offset }] }]
      await until('the records are deleted', async () => {
        await Promise.all(this.#addresses.map(at => call(at, 'DeleteRecords', 2, { topics })))
        return (await this.own.input.startOf(partitionIndex)) === offset
      })
    }
  }

  async hasCompacted(): Promise<boolean> {
    const answer = await this.own.outputs[0].fetch(0, 0)
    const { length } = recordsFrom(0, answer?.records ?? []).records
    return length > 0 && length < this.#rounds
  }

  /** Ends the history. Of the deleted records, the reads from the leaders are the last ones. */
  async readLast(): Promise<void> {
    for (const log of await readSteadyLogs(this.own.outputs[0])) {
      this.#onEvent({ ...log, topic: TOPICS.outputs[0] })
      const records = this.polled('', TOPICS.input, log.partition)
      const endOffset = (records.at(-1) as ReadRecord)[0] + 1
      this.#onEvent({ ...log, topic: TOPICS.input, records, endOffset, reachedOffset: endOffset })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#end.abort()
    for (const clients of [this.own, ...this.readers.values()]) clients[Symbol.dispose]()
    await Promise.all(this.#loops)
  }
}

test('the history of consumers with racks has no finding', TIMEOUT, async t => {
  await using members = await Members.open(true)
  const brokers = await Promise.all(
    RACKS.map((rack, i) => {
      const metastore = {
        ...members.metastoreOf(i + 1, { rack, electionTimeoutMs: 600 }),
        shards: 3,
      }
      return members.start(i + 1, { metastore, upkeep: { intervalMs: 200 } })
    }),
  )
  await using scene = new Scene(brokers.map(({ address }) => address))
  await scene.start()
  const { input } = scene.readers.get('a') as TransactionClients
  const roundsUntil = async (isDone: () => boolean | Promise<boolean>): Promise<void> => {
    do {
      t.signal.throwIfAborted()
      await scene.round()
      await scene.deleteRecords()
    } while (!(await isDone()))
  }
  await roundsUntil(async () => input.fetchesFromFollowers > 0 && (await scene.hasCompacted()))

  const waitAtEnd = async (partition: number): Promise<number> => {
    const fetchOffset = await eventually('the end', () => scene.own.input.endOf(partition))
    const partitions = [{ partition, fetchOffset, currentLeaderEpoch: -1 }]
    const topics = [{ topic: TOPICS.input, partitions }]
    const request = { rackId: 'a', minBytes: 1, maxBytes: 1, maxWaitMs: 600_000, topics }
    const { responses } = await call(brokers[0].address, 'Fetch', 12, request)
    return responses[0].partitions[0].errorCode
  }
  const waiting = Promise.all(PARTITIONS.map(waitAtEnd))
  // The fetches get a chance to begin before the cut.
  await sleep(10 * POLL_MS)
  members.cut(true)
  assert.deepEqual(new Set(await waiting), new Set([ERROR.NOT_LEADER_OR_FOLLOWER]))
  await scene.round()

  members.cut(false)
  const before = input.fetchesFromFollowers
  await roundsUntil(() => input.fetchesFromFollowers > before)
  await scene.readLast()
  assert.deepEqual(checkTransactions(scene.events, TOPICS.outputs).findings, [])
})
