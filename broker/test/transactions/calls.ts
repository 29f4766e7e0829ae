/** A transactional producer that sends one request for each call, and tells its error code. */
import assert from 'node:assert/strict'
import { addressText } from '../../../src/main/net/options.ts'
import { APIS, type ApiName, type RequestOf, type ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { complete, type Sketch } from '../../src/protocol/sketch.ts'
import { batchBytes } from '../batches.ts'
import { call } from '../cluster/calls.ts'
import { leadersOf, until, WireClient } from '../support/wire-client.ts'

const [GROUP, TRANSACTION] = [0, 1]
/** Clients ask again after these. */
const PASSING: readonly number[] = [
  ...[ERROR.NOT_LEADER_OR_FOLLOWER, ERROR.REQUEST_TIMED_OUT, ERROR.NOT_ENOUGH_REPLICAS],
  ...[ERROR.COORDINATOR_LOAD_IN_PROGRESS, ERROR.COORDINATOR_NOT_AVAILABLE, ERROR.NOT_COORDINATOR],
  ERROR.CONCURRENT_TRANSACTIONS,
]

/** The versions of requests: of clients before KIP-890, and of those that follow it. */
export const OLD = { Init: 4, Add: 3, Produce: 9, TxnOffsetCommit: 3, EndTxn: 3 }
export const NEW: typeof OLD = { Init: 5, Add: 3, Produce: 12, TxnOffsetCommit: 5, EndTxn: 5 }

type Member = Pick<RequestOf<'TxnOffsetCommit'>, 'memberId' | 'generationId'>

export class WireProducer implements Disposable {
  readonly transactionalId: string
  producerId = -1
  producerEpoch = -1
  versions: typeof OLD
  timeoutMs = 600_000
  /** The broker that is asked where the others are. */
  address: string
  readonly #clients = new Map<string, Promise<WireClient>>()
  readonly #givenUp: Promise<WireClient>[] = []
  /** By producer id, epoch and partition. */
  readonly #sequences = new Map<string, number>()

  constructor(address: string, transactionalId: string = crypto.randomUUID(), versions = OLD) {
    this.address = address
    this.transactionalId = transactionalId
    this.versions = versions
  }

  /** A producer that has its id and epoch. */
  static async start(...given: ConstructorParameters<typeof WireProducer>): Promise<WireProducer> {
    const producer = new WireProducer(...given)
    await producer.surely(() => producer.init())
    return producer
  }

  /** Later requests take new connections. The old ones stay open, with what is on its way. */
  reconnect(): void {
    this.#givenUp.push(...this.#clients.values())
    this.#clients.clear()
  }

  /** Asks again as a client does. @returns the first code that is final */
  async finally(ask: () => Promise<number>): Promise<number> {
    let code: number | undefined
    await until('a request has a final answer', async () => {
      // A broker that is down, or has closed the connection, is a reason to ask again.
      code = await ask().catch(() => undefined)
      if (code !== undefined && !PASSING.includes(code)) return true
      this.reconnect()
      return false
    })
    return code as number
  }

  async surely(ask: () => Promise<number>): Promise<void> {
    assert.equal(await this.finally(ask), ERROR.NONE)
  }

  /** @param isNamed the request has the producer's present id and epoch */
  async init(isNamed = false): Promise<number> {
    const answer = await this.#askCoordinator('InitProducerId', this.versions.Init, {
      ...this.#identity,
      ...(!isNamed && { producerId: -1, producerEpoch: -1 }),
      transactionTimeoutMs: this.timeoutMs,
    })
    return this.#take(answer)
  }

  async add(name: string, ...partitions: number[]): Promise<number> {
    return (await this.addEach(name, partitions.length > 0 ? partitions : [0]))[0]
  }

  async addEach(name: string, partitions: number[]): Promise<number[]> {
    const answer = await this.#askCoordinator('AddPartitionsToTxn', this.versions.Add, {
      v3AndBelowTransactionalId: this.transactionalId,
      v3AndBelowProducerId: this.producerId,
      v3AndBelowProducerEpoch: this.producerEpoch,
      v3AndBelowTopics: [{ name, partitions }],
    })
    return answer.resultsByTopicV3AndBelow[0].resultsByPartition.map(one => one.partitionErrorCode)
  }

  async addGroup(groupId: string): Promise<number> {
    const request = { ...this.#identity, groupId }
    return (await this.#askCoordinator('AddOffsetsToTxn', this.versions.Add, request)).errorCode
  }

  /** Sends the record to each of the partitions, which one broker must lead; by default to 0. */
  async send(name: string, value: string, ...named: number[]): Promise<number> {
    const { transactionalId, producerId, producerEpoch } = this
    const partitions = named.length > 0 ? named : [0]
    const keyOf = (index: number): string => `${producerId} ${producerEpoch} ${name} ${index}`
    const sequences = partitions.map(index => this.#sequences.get(keyOf(index)) ?? 0)
    const partitionData = partitions.map((index, i) => {
      const content = { timestamps: [Date.now()], value: Buffer.from(value), isTransactional: true }
      const bytes = batchBytes({
        ...content,
        producerId,
        producerEpoch,
        baseSequence: sequences[i],
      })
      return { index, records: [bytes] }
    })
    const leader = (await leadersOf(this.address, name))[partitions[0]]
    if (leader === undefined) return ERROR.NOT_LEADER_OR_FOLLOWER
    const request = { transactionalId, acks: -1, topicData: [{ name, partitionData }] }
    const answer = await this.#ask(leader, 'Produce', this.versions.Produce, request)
    const codes = answer.responses[0].partitionResponses.map(({ errorCode }) => errorCode)
    for (const [i, index] of partitions.entries()) {
      if (codes[i] === ERROR.NONE) this.#sequences.set(keyOf(index), sequences[i] + 1)
    }
    return Math.max(...codes)
  }

  /** Sends an offset of partition 0, or these offsets. */
  async offset(
    groupId: string,
    name: string,
    offset: number | Sketch<RequestOf<'TxnOffsetCommit'>['topics'][number]['partitions']>,
    member?: Member,
  ): Promise<number> {
    const partitions = typeof offset === 'number' ? [{ committedOffset: offset }] : offset
    const request = { ...this.#identity, groupId, ...member, topics: [{ name, partitions }] }
    const address = await coordinatorOf(this.address, groupId, GROUP)
    const version = this.versions.TxnOffsetCommit
    const { topics } = await this.#ask(address, 'TxnOffsetCommit', version, request)
    return topics[0].partitions[0].errorCode
  }

  /** @param as the id and epoch in the request, which then leaves this producer as it is */
  async end(committed: boolean, as?: Identity): Promise<number> {
    const request = { ...this.#identity, ...as, committed }
    const answer = await this.#askCoordinator('EndTxn', this.versions.EndTxn, request)
    return this.versions.EndTxn < 5 || as ? answer.errorCode : this.#take(answer)
  }

  /** Writes a record within the transaction, with the requests that its versions need. */
  async write(name: string, value: string, partition = 0): Promise<void> {
    if (this.versions.Produce < 12) await this.surely(() => this.add(name, partition))
    await this.surely(() => this.send(name, value, partition))
  }

  /** As write(), for an offset of partition 0. */
  async consume(groupId: string, name: string, offset: number): Promise<void> {
    if (this.versions.TxnOffsetCommit < 5) await this.surely(() => this.addGroup(groupId))
    await this.surely(() => this.offset(groupId, name, offset))
  }

  async describe(): Promise<ResponseOf<'DescribeTransactions'>['transactionStates'][number]> {
    const address = await coordinatorOf(this.address, this.transactionalId, TRANSACTION)
    const request = { transactionalIds: [this.transactionalId] }
    return (await call(address, 'DescribeTransactions', 0, request)).transactionStates[0]
  }

  reaches(state: string): Promise<void> {
    return until(`the transaction is ${state}`, async () => {
      // There may be no coordinator for a while.
      return (await this.describe().catch(() => undefined))?.transactionState === state
    })
  }

  get identity(): Identity {
    return { producerId: this.producerId, producerEpoch: this.producerEpoch }
  }

  get #identity(): Identity & { transactionalId: string } {
    return { ...this.identity, transactionalId: this.transactionalId }
  }

  #take({ errorCode, producerId, producerEpoch }: Identity & { errorCode: number }): number {
    if (errorCode === ERROR.NONE) Object.assign(this, { producerId, producerEpoch })
    return errorCode
  }

  async #askCoordinator<N extends ApiName>(
    name: N,
    version: number,
    sketch: Sketch<RequestOf<N>>,
  ): Promise<ResponseOf<N>> {
    const address = await coordinatorOf(this.address, this.transactionalId, TRANSACTION)
    return await this.#ask(address, name, version, sketch)
  }

  async #ask<N extends ApiName>(
    address: string,
    name: N,
    version: number,
    sketch: Sketch<RequestOf<N>>,
  ): Promise<ResponseOf<N>> {
    const client = this.#clients.get(address) ?? WireClient.connect(address)
    this.#clients.set(address, client)
    const request = complete<RequestOf<N>>(APIS[name].request.fields, sketch)
    return await (await client).call(name, version, request)
  }

  [Symbol.dispose](): void {
    this.reconnect()
    void Promise.allSettled(this.#givenUp.map(async client => (await client).close()))
  }
}

type Identity = Pick<WireProducer, 'producerId' | 'producerEpoch'>

async function coordinatorOf(address: string, key: string, keyType: number): Promise<string> {
  const answer = await call(address, 'FindCoordinator', 3, { key, keyType })
  assert.equal(answer.errorCode, ERROR.NONE)
  return addressText(answer)
}

/** The group's offset of partition 0; `held` if a transaction may change it. */
export async function offsetOf(
  address: string,
  groupId: string,
  name: string,
  requireStable = true,
): Promise<number | 'held'> {
  const request = { groupId, topics: [{ name, partitionIndexes: [0] }], requireStable }
  const coordinator = await coordinatorOf(address, groupId, GROUP)
  const { topics } = await call(coordinator, 'OffsetFetch', 7, request)
  const [{ errorCode, committedOffset }] = topics[0].partitions
  if (errorCode === ERROR.UNSTABLE_OFFSET_COMMIT && committedOffset === -1) return 'held'
  assert.equal(errorCode, ERROR.NONE)
  return committedOffset
}

/** The last stable offset and the end of a partition. Each marker takes one offset. */
export async function endsOf(address: string, name: string, partition = 0): Promise<number[]> {
  const leader = (await leadersOf(address, name))[partition] ?? address
  const topics = [{ name, partitions: [{ partitionIndex: partition, timestamp: -1 }] }]
  const ask = async (isolationLevel: number): Promise<number> => {
    const answer = await call(leader, 'ListOffsets', 7, { replicaId: -1, isolationLevel, topics })
    return answer.topics[0].partitions[0].offset
  }
  return [await ask(1), await ask(0)]
}
