/** A transactional producer on the wire for partition 0 of a topic, and a consumer's reads of it. */
import assert from 'node:assert/strict'
import { batchesOf } from '../../src/log/producers/stored-batches.ts'
import { APIS, type RequestOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { complete } from '../../src/protocol/sketch.ts'
import { decodeBatch } from '../../src/testing/batches.ts'
import { batchBytes, type NewBatch } from '../batches.ts'
import { call } from '../cluster/calls.ts'
import type { Fetched } from '../model/calls.ts'
import { until, type WireClient } from '../support/wire-client.ts'

const HOUR_MS = 3_600_000
const PASSING: readonly number[] = [
  ...[ERROR.NOT_LEADER_OR_FOLLOWER, ERROR.REQUEST_TIMED_OUT, ERROR.NOT_ENOUGH_REPLICAS],
  ...[ERROR.COORDINATOR_NOT_AVAILABLE, ERROR.NOT_COORDINATOR, ERROR.CONCURRENT_TRANSACTIONS],
]

/** A partition 0, and the address of its leader at the moment. */
export interface Place {
  readonly name: string
  leader(): Promise<string>
}

export function placeAt({ address }: { address: string }, name = 'topic'): Place {
  return { name, leader: async () => address }
}

/** Asks until the answer is a success. */
async function succeeding<T extends { errorCode: number }>(ask: () => Promise<T>): Promise<T> {
  let answer!: T
  await until('the broker takes a request', async () => {
    answer = await ask()
    return !PASSING.includes(answer.errorCode)
  })
  assert.equal(answer.errorCode, ERROR.NONE)
  return answer
}

/** It speaks the protocol of KIP-890, in which a batch adds its partition. */
export class Writer {
  producerId = -1
  producerEpoch = -1
  readonly #place: Place
  readonly #transactionalId: string = crypto.randomUUID()
  #sequence = 0

  private constructor(place: Place) {
    this.#place = place
  }

  static async open(place: Place, transactionTimeoutMs = HOUR_MS): Promise<Writer> {
    const writer = new Writer(place)
    const request = { ...writer.#producer, transactionTimeoutMs }
    writer.#goOn(
      await succeeding(async () => call(await writer.#coordinator(), 'InitProducerId', 4, request)),
    )
    return writer
  }

  get #producer() {
    const { producerId, producerEpoch } = this
    return { transactionalId: this.#transactionalId, producerId, producerEpoch }
  }

  #goOn({ producerId, producerEpoch }: { producerId: number; producerEpoch: number }): void {
    Object.assign(this, { producerId, producerEpoch })
    this.#sequence = 0
  }

  async #coordinator(): Promise<string> {
    const request = { key: this.#transactionalId, keyType: 1 }
    const { host, port } = await succeeding(async () =>
      call(await this.#place.leader(), 'FindCoordinator', 3, request),
    )
    return `${host}:${port}`
  }

  /** @returns the offset of the batch */
  async send(batch: NewBatch | string): Promise<number> {
    const given = typeof batch === 'string' ? { values: [batch], keys: [batch] } : batch
    const { timestamps = [Date.now()] }: NewBatch = given
    const own = { ...this.#producer, baseSequence: this.#sequence, isTransactional: true }
    const partitionData = [{ index: 0, records: [batchBytes({ ...given, timestamps, ...own })] }]
    const topicData = [{ name: this.#place.name, partitionData }]
    const request = { transactionalId: this.#transactionalId, acks: -1, topicData }
    const { baseOffset } = await succeeding(async () => {
      const { responses } = await call(await this.#place.leader(), 'Produce', 12, request)
      return responses[0].partitionResponses[0]
    })
    this.#sequence += timestamps.length
    return baseOffset
  }

  async end(committed: boolean): Promise<void> {
    const request = { ...this.#producer, committed }
    this.#goOn(await succeeding(async () => call(await this.#coordinator(), 'EndTxn', 5, request)))
  }

  /** One transaction, with a batch for each value. */
  async transact(isCommit: boolean, ...values: string[]): Promise<void> {
    for (const value of values) await this.send(value)
    await this.end(isCommit)
  }
}

export interface Entry {
  readonly offset: number
  readonly key: string | null
  readonly value: string | null
}

export interface Read extends Fetched {
  /** The records from the fetch offset on. Values have lost their padding. */
  readonly entries: Entry[]
  /** The consumer's next offset. */
  readonly next: number
}

/** A fetch with `read_committed`. @param maxBytes 1 gives one batch */
export async function readCommitted(
  client: WireClient,
  topic: string,
  fetchOffset: number,
  maxBytes: number,
): Promise<Read> {
  const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: maxBytes }]
  const sketch = { isolationLevel: 1, maxBytes, topics: [{ topic, partitions }] }
  const request = complete<RequestOf<'Fetch'>>(APIS.Fetch.request.fields, sketch)
  const [answer] = (await client.call('Fetch', 12, request)).responses[0].partitions
  assert.equal(answer.errorCode, ERROR.NONE)
  const batches = [...batchesOf(Buffer.concat(answer.records))]
  const entries = batches
    .filter(({ isControl }) => !isControl)
    .flatMap(batch => [...decodeBatch(batch, 0, 2 ** 30, bytes => bytes.toString().trimEnd())])
    .filter(({ offset }) => offset >= fetchOffset)
    .map(({ offset, key, value }) => ({ offset, key, value }))
  return { ...answer, entries, next: (batches.at(-1)?.lastOffset ?? fetchOffset - 1) + 1 }
}
