/** A transactional producer that sends the requests itself. After a Refusal it is of no more use. */
import type { ApiName, RequestOf, ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { now, type ReadRecord } from './events.ts'
import { insist, Refusal, unlessRefused } from './refusal.ts'
import type { TopicClient } from './topic-client.ts'
import {
  type CommitAsked,
  type Ended,
  type Identity,
  nameOf,
  type OnTransactionEvent,
  type PlaceOffset,
  type Written,
} from './transaction-events.ts'
import { batchOf, type Keyed, setProducer } from './wire-clients.ts'

/** With KIP-890 each transaction has an epoch of its own, and writes add their partitions. */
const VERSIONS = {
  old: { produce: 9, txnOffsetCommit: 3, endTxn: 3 },
  'KIP-890': { produce: 12, txnOffsetCommit: 5, endTxn: 5 },
} as const
export type Protocol = keyof typeof VERSIONS

export interface TransactorSettings {
  /** Its name in the history. */
  readonly client: string
  readonly protocol: Protocol
  readonly timeoutMs: number
  /** Carries the requests to coordinators. */
  readonly via: TopicClient
  readonly onEvent: OnTransactionEvent
  /** Ends the repeating of requests. */
  readonly signal: AbortSignal
}

export interface Membership {
  readonly memberId: string
  readonly generationId: number
}

/** Makes the names of transactions and records unique in this process. */
let serial = 0

class Open {
  readonly start = now()
  readonly name: string
  readonly writes: Written[] = []
  readonly reads: string[] = []
  consumed: Pick<CommitAsked, 'consumed'> = {}

  constructor(client: string) {
    this.name = `${client} #${++serial}`
  }
}

export class Transactor {
  readonly #settings: TransactorSettings
  /** The next sequences of this epoch, by the names of the partitions. */
  readonly #sequences = new Map<string, number>()
  #identity: Identity
  #open: Open | undefined
  /** It does not add its partitions, and may have lost count of its sequences. */
  #isZombie = false

  constructor(settings: TransactorSettings, identity: Identity) {
    this.#settings = settings
    this.#identity = identity
  }

  /** Fences the former producers of this id. */
  static async start(settings: TransactorSettings, transactionalId: string): Promise<Transactor> {
    const unknown = { transactionalId, producerId: -1, producerEpoch: -1 }
    const transactor = new Transactor(settings, unknown)
    const request = { ...unknown, transactionTimeoutMs: settings.timeoutMs }
    const { producerId, producerEpoch } = await transactor.#ask(
      'InitProducerId',
      4,
      request,
      itself,
    )
    transactor.#identity = { transactionalId, producerId, producerEpoch }
    return transactor
  }

  get #transaction(): Open {
    if (this.#open !== undefined) return this.#open
    this.#open = new Open(this.#settings.client)
    this.#settings.onEvent({ type: 'begun', ...this.#about(this.#open), identity: this.#identity })
    return this.#open
  }

  #about({ name, start }: Open): Omit<Ended, 'type' | 'outcome'> {
    return { client: this.#settings.client, transaction: name, start, end: now() }
  }

  /** Asks the coordinator of the transactional id, or that of a group. */
  #ask<N extends ApiName, T extends { errorCode: number }>(
    api: N,
    version: number,
    request: RequestOf<N>,
    pick: (answer: ResponseOf<N>) => T,
    group?: string,
  ): Promise<T> {
    const { client, via, signal } = this.#settings
    const { transactionalId } = this.#identity
    const subject = group === undefined ? { transactionalId } : { group }
    return insist(`${api} of ${client}`, signal, () =>
      via.askCoordinator(subject, api, version, request, pick),
    )
  }

  /** Sends one batch. Calls for different partitions may overlap. @param keys one for each record */
  async write(to: TopicClient, partition: number, keys: (Keyed | undefined)[]): Promise<void> {
    const { client, protocol, signal } = this.#settings
    const { transactionalId, producerId, producerEpoch } = this.#identity
    const [open, place] = [this.#transaction, { topic: to.topic, partition }]
    if (protocol === 'old' && !this.#isZombie) await this.#addPartition(to.topic, partition)
    const drafts = keys.map(keyed => ({ name: `${open.name}.${++serial}`, keyed }))
    const { bytes, records } = batchOf(drafts)
    const sequence = this.#sequences.get(nameOf(place)) ?? 0
    this.#sequences.set(nameOf(place), sequence + records.length)
    setProducer(bytes, producerId, sequence, producerEpoch)
    const how = { transactionalId, version: VERSIONS[protocol].produce }
    const produce = async () => (await to.produce(partition, [bytes], how))[0]
    const alsoFinal = this.#isZombie ? [ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER] : []
    const { baseOffset } = await insist(`Produce of ${client}`, signal, produce, alsoFinal)
    open.writes.push(...records.map((one, i) => ({ ...place, ...one, offset: baseOffset + i })))
  }

  async #addPartition(name: string, partition: number): Promise<void> {
    const request = {
      v3AndBelowTransactionalId: this.#identity.transactionalId,
      v3AndBelowProducerId: this.#identity.producerId,
      v3AndBelowProducerEpoch: this.#identity.producerEpoch,
      v3AndBelowTopics: [{ name, partitions: [partition] }],
    }
    await this.#ask('AddPartitionsToTxn', 3, request, answer => ({
      errorCode: answer.resultsByTopicV3AndBelow[0].resultsByPartition[0].partitionErrorCode,
    }))
  }

  /** Notes records that the transaction has read. */
  hasRead(records: readonly ReadRecord[]): void {
    this.#transaction.reads.push(...records.map(([, value]) => value))
  }

  /** @param offsets of one topic @param member default: none, as in a group that nobody joins */
  async consume(
    group: string,
    offsets: readonly PlaceOffset[],
    member: Membership = { memberId: '', generationId: -1 },
  ): Promise<void> {
    const { protocol } = this.#settings
    const [open, common] = [this.#transaction, { ...this.#identity, groupId: group }]
    if (protocol === 'old') await this.#ask('AddOffsetsToTxn', 3, common, itself)
    const partitions = offsets.map(({ partition: partitionIndex, offset: committedOffset }) => {
      return { partitionIndex, committedOffset, committedLeaderEpoch: -1, committedMetadata: null }
    })
    const topics = [{ name: offsets[0].topic, partitions }]
    await this.#ask(
      'TxnOffsetCommit',
      VERSIONS[protocol].txnOffsetCommit,
      { ...common, ...member, groupInstanceId: null, topics },
      ({ topics: [{ partitions: all }] }) => all.find(({ errorCode }) => errorCode !== 0) ?? all[0],
      group,
    )
    open.consumed = { consumed: { group, offsets } }
  }

  async end(outcome: Ended['outcome']): Promise<void> {
    const { onEvent } = this.#settings
    const open = this.#transaction
    const { writes, reads, consumed } = open
    const isCommit = outcome === 'committed'
    if (isCommit) onEvent({ type: 'commitAsked', ...this.#about(open), writes, reads, ...consumed })
    try {
      await this.#endTxn(isCommit)
    } catch (error) {
      const isAborted = error instanceof Refusal && error.isFirst
      if (isAborted) onEvent({ type: 'ended', ...this.#about(open), outcome: 'aborted' })
      throw error
    }
    onEvent({ type: 'ended', ...this.#about(open), outcome })
    this.#open = undefined
  }

  async #endTxn(committed: boolean): Promise<void> {
    const { protocol } = this.#settings
    const request = { ...this.#identity, committed }
    const answer = await this.#ask('EndTxn', VERSIONS[protocol].endTxn, request, itself)
    if (protocol === 'old') return
    const { producerId, producerEpoch } = answer
    this.#identity = { ...this.#identity, producerId, producerEpoch }
    this.#sequences.clear()
  }

  /** Writes and commits, though this producer was fenced. Both must be refused. */
  async haunt(to: TopicClient, partition: number): Promise<void> {
    const { client, onEvent } = this.#settings
    this.#isZombie = true
    const attempt = async (request: string, work: () => Promise<void>): Promise<void> => {
      const start = now()
      const isAccepted = await unlessRefused(work())
      onEvent({ type: 'haunted', client, request, isAccepted, start, end: now() })
    }
    await attempt('Produce', () => this.write(to, partition, [{ key: client, isTombstone: false }]))
    await attempt('EndTxn', () => this.#endTxn(true))
  }
}

const itself = <T>(answer: T): T => answer
