/** A transactional producer of one topic, and what it knows from its answers. */
import { ERROR } from '../../../src/protocol/errors.ts'
import type { NewBatch } from '../../batches.ts'
import type { Run, Sending } from '../run.ts'
import type { Request } from '../wire.ts'
import { changed, OLDEST } from './batches.ts'
import type { Topic } from './common.ts'
import { produceRequest } from './records.ts'

/** Within the limits of both brokers, and longer than any sequence. */
export const TRANSACTION_MS = 900_000
/** The first versions of KIP-890. A client uses all three, or none. */
const NEW_FROM = { Produce: 12, TxnOffsetCommit: 5, EndTxn: 5 } as const
const IS_TRANSACTIONAL = 0x10

interface Identity {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
}

export class Transactor {
  readonly isNew: boolean
  readonly groupId: string
  identity: Identity
  /** The connection of its requests; default: any. */
  sending: Sending = {}
  readonly #run: Run
  readonly #topic: Topic
  /** The partitions and the group that the ongoing transaction has. */
  readonly #added = new Set<number | 'group'>()
  /** By partition: the next sequence of this epoch. */
  readonly #sequences = new Map<number, number>()

  /** @param isNew the protocol is that of KIP-890 */
  constructor(run: Run, name: string, topic: Topic, isNew: boolean) {
    this.#run = run
    this.#topic = topic
    this.isNew = isNew
    this.groupId = run.name('group')
    this.identity = { transactionalId: run.name(name), producerId: -1, producerEpoch: -1 }
  }

  get isOngoing(): boolean {
    return this.#added.size > 0
  }

  has(part: number | 'group'): boolean {
    return this.#added.has(part)
  }

  async init(more: Request<'InitProducerId'> = {}): Promise<void> {
    const { transactionalId } = this.identity
    const request = { transactionalId, transactionTimeoutMs: TRANSACTION_MS, ...more }
    const sending = { ...this.sending, from: 'producerId' in more ? 3 : 0 }
    const answer = await this.#run.ask('InitProducerId', request, sending)
    if (answer?.errorCode !== ERROR.NONE) return
    this.#added.clear()
    this.#become(answer)
  }

  #become({ producerId, producerEpoch }: Omit<Identity, 'transactionalId'>): void {
    if (producerEpoch !== this.identity.producerEpoch) this.#sequences.clear()
    this.identity = { ...this.identity, producerId, producerEpoch }
  }

  #sendingOf(api: keyof typeof NEW_FROM): Sending {
    return {
      ...this.sending,
      ...(this.isNew ? { from: NEW_FROM[api] } : { to: NEW_FROM[api] - 1 }),
    }
  }

  addPartitions(
    topics: readonly { name: string; partitions: number[] }[],
    wrong: Partial<Identity> = {},
  ): Promise<unknown> {
    const request = addPartitionsRequest({ ...this.identity, ...wrong }, topics)
    return this.#run.ask('AddPartitionsToTxn', request, this.sending)
  }

  /** Appends a record in the transaction. @returns its sequence */
  async write(partition: number): Promise<number> {
    if (!this.isNew && !this.has(partition)) {
      await this.addPartitions([{ name: this.#topic.name, partitions: [partition] }])
    }
    this.#added.add(partition)
    const sequence = this.#sequences.get(partition) ?? 0
    await this.send(partition)
    this.#sequences.set(partition, sequence + 1)
    return sequence
  }

  /** Sends the next batch, whether or not its partition was added. */
  send(partition: number, more: NewBatch & { isTransactional?: boolean } = {}): Promise<unknown> {
    const { transactionalId, ...producer } = this.identity
    const baseSequence = this.#sequences.get(partition) ?? 0
    const batch = { timestamps: [OLDEST], ...producer, baseSequence, ...more }
    const bytes = changed(batch, bytes =>
      bytes.writeInt8(more.isTransactional === false ? 0 : IS_TRANSACTIONAL, 22),
    )
    const request = { ...produceRequest(this.#topic, bytes, partition), transactionalId }
    return this.#run.ask('Produce', request, this.#sendingOf('Produce'))
  }

  async commitOffset(partition: number, offset: number): Promise<void> {
    if (!this.isNew && !this.#added.has('group')) {
      const request = { ...this.identity, groupId: this.groupId }
      await this.#run.ask('AddOffsetsToTxn', request, this.sending)
    }
    this.#added.add('group')
    await this.sendOffset(partition, offset)
  }

  /** Sends an offset, whether or not its group was added. */
  sendOffset(
    partitionIndex: number,
    committedOffset: number,
    more: Request<'TxnOffsetCommit'> = {},
  ): Promise<unknown> {
    const partitions = [{ partitionIndex, committedOffset, committedMetadata: 'note' }]
    const topics = [{ name: this.#topic.name, partitions }]
    const request = { ...this.identity, groupId: this.groupId, topics, ...more }
    const sending = this.#sendingOf('TxnOffsetCommit')
    const from = Math.max(sending.from ?? 0, 'memberId' in more ? 3 : 0)
    return this.#run.ask('TxnOffsetCommit', request, { ...sending, from })
  }

  /** Ends the transaction, also if there is none. Half of the requests are repeated. */
  async end(committed: boolean, wrong: Partial<Identity> = {}): Promise<void> {
    const request = { ...this.identity, ...wrong, committed }
    const answer = await this.#run.ask('EndTxn', request, this.#sendingOf('EndTxn'))
    if (answer?.errorCode !== ERROR.NONE) return
    this.#added.clear()
    if (this.isNew) this.#become(answer)
    const { dice } = this.#run
    if (dice.chance(50)) return
    const repeated = { ...request, committed: committed === dice.chance(70) }
    await this.#run.ask('EndTxn', repeated, this.#sendingOf('EndTxn'))
  }
}

export function addPartitionsRequest(
  { transactionalId, producerId, producerEpoch }: Identity,
  topics: readonly { name: string; partitions: number[] }[],
): Request<'AddPartitionsToTxn'> {
  return {
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producerId,
    v3AndBelowProducerEpoch: producerEpoch,
    v3AndBelowTopics: topics,
  }
}
