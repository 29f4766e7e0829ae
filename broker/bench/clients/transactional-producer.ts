/** A producer with transactions that speaks the protocol itself, to a single broker. */
import { setTimeout as sleep } from 'node:timers/promises'
import { ERROR } from '../../src/protocol/errors.ts'
import { withChecksum } from '../../test/batches.ts'
import { until, WireClient } from '../../test/support/wire-client.ts'
import { check } from '../../test/support/wire-records.ts'

/** `idempotent` has no transactions. */
export type Protocol = 'KIP-890' | 'older protocol' | 'idempotent'

const IS_TRANSACTIONAL = 0x10
/** Apache Kafka answers these while it ends a transaction, or loads its coordinator. */
const PASSING: readonly number[] = [
  ...[ERROR.CONCURRENT_TRANSACTIONS, ERROR.COORDINATOR_LOAD_IN_PROGRESS],
  ...[ERROR.COORDINATOR_NOT_AVAILABLE, ERROR.NOT_COORDINATOR],
]
/** Real clients wait for 20 ms or more, which would make Kafka look slower than it can be. */
const AGAIN_MS = 1
const TRIES_MAX = 30_000

export class TransactionalProducer implements Disposable {
  readonly #client: WireClient
  readonly #topic: string
  readonly #protocol: Protocol
  readonly #transactionalId: string
  #producerId = -1
  #producerEpoch = -1
  /** The next sequence of each partition. */
  #sequences: number[] = []

  private constructor(client: WireClient, topic: string, protocol: Protocol) {
    this.#client = client
    this.#topic = topic
    this.#protocol = protocol
    this.#transactionalId = topic
  }

  static async open(
    address: string,
    topic: string,
    protocol: Protocol,
  ): Promise<TransactionalProducer> {
    const client = await WireClient.connect(address)
    const producer = new TransactionalProducer(client, topic, protocol)
    await producer.#init()
    return producer
  }

  get #idOrNull(): string | null {
    return this.#protocol === 'idempotent' ? null : this.#transactionalId
  }

  async #init(): Promise<void> {
    const wanted = { key: this.#transactionalId, keyType: 1, coordinatorKeys: [] }
    // Apache Kafka creates its topic for transactions at this request.
    await until('there is a coordinator of transactions', async () => {
      return (await this.#client.call('FindCoordinator', 3, wanted)).errorCode === ERROR.NONE
    })
    const answer = await insist(() =>
      this.#client.call('InitProducerId', 4, {
        ...{ transactionalId: this.#idOrNull, transactionTimeoutMs: 60_000 },
        ...{ producerId: -1, producerEpoch: -1 },
      }),
    )
    this.#producerId = answer.producerId
    this.#producerEpoch = answer.producerEpoch
  }

  /** @param partitions those that the transaction will write to */
  async begin(partitions: readonly number[]): Promise<void> {
    if (this.#protocol !== 'older protocol') return
    await insist(async () => {
      const answer = await this.#client.call('AddPartitionsToTxn', 3, {
        v3AndBelowTransactionalId: this.#transactionalId,
        v3AndBelowProducerId: this.#producerId,
        v3AndBelowProducerEpoch: this.#producerEpoch,
        v3AndBelowTopics: [{ name: this.#topic, partitions: [...partitions] }],
      })
      const [{ resultsByPartition }] = answer.resultsByTopicV3AndBelow
      return { errorCode: resultsByPartition[0].partitionErrorCode }
    })
  }

  /** Sends a copy of the batch. A partition takes one call at a time. */
  async send(index: number, template: Buffer): Promise<void> {
    const batch = Buffer.from(template)
    const sequence = this.#sequences[index] ?? 0
    this.#sequences[index] = sequence + batch.readInt32BE(57)
    if (this.#idOrNull !== null) batch.writeInt16BE(IS_TRANSACTIONAL, 21)
    batch.writeBigInt64BE(BigInt(this.#producerId), 43)
    batch.writeInt16BE(this.#producerEpoch, 51)
    batch.writeInt32BE(sequence, 53)
    const partitionData = [{ index, records: [withChecksum(batch)] }]
    await insist(async () => {
      const answer = await this.#client.call('Produce', this.#protocol === 'KIP-890' ? 12 : 11, {
        ...{ transactionalId: this.#idOrNull, acks: -1, timeoutMs: 30_000 },
        topicData: [{ name: this.#topic, partitionData }],
      })
      return answer.responses[0].partitionResponses[0]
    })
  }

  async end(committed: boolean): Promise<void> {
    if (this.#protocol === 'idempotent') return
    const isNew = this.#protocol === 'KIP-890'
    const answer = await insist(() =>
      this.#client.call('EndTxn', isNew ? 5 : 3, {
        ...{ transactionalId: this.#transactionalId, committed },
        ...{ producerId: this.#producerId, producerEpoch: this.#producerEpoch },
      }),
    )
    if (!isNew) return
    this.#producerId = answer.producerId
    this.#producerEpoch = answer.producerEpoch
    this.#sequences = []
  }

  [Symbol.dispose](): void {
    this.#client.close()
  }
}

/** @throws Error for an answer with an error that does not pass */
async function insist<T extends { errorCode: number }>(ask: () => Promise<T>): Promise<T> {
  let answer = await ask()
  for (let tries = 0; PASSING.includes(answer.errorCode) && tries < TRIES_MAX; tries++) {
    await sleep(AGAIN_MS)
    answer = await ask()
  }
  check(answer.errorCode)
  return answer
}
