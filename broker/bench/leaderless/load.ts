/** Idempotent producers and a consumer, in versions of the requests that both brokers serve. */
import assert from 'node:assert/strict'
import { isWhole, offsetAfter } from '../../src/log/producers/stored-batches.ts'
import { MIB, requestOf } from '../../test/log/fetches.ts'
import { WireClient } from '../../test/support/wire-client.ts'
import { check, withSequence } from '../../test/support/wire-records.ts'
import type { EventBatch } from '../clients/events.ts'

/** requestOf() names it. */
export const TOPIC = 'topic'
/** Their requests of 1 MiB are enough for several full objects. */
const PRODUCERS = 5
const IN_FLIGHT = 5

interface Producer {
  readonly client: WireClient
  readonly id: number
  /** By partition. */
  readonly sequences: number[]
}

export class Load implements Disposable {
  readonly #batches: readonly EventBatch[]
  readonly #consumer: WireClient
  readonly #producers: Producer[] = []
  /** By partition: the offset after the records that were sent. */
  readonly #ends: number[]
  readonly #backlogOffsets: number[]
  #sentBatches = 0
  /** The bytes that readBacklog() has not read yet. */
  backlogBytes = 0

  private constructor(consumer: WireClient, batches: readonly EventBatch[], partitions: number) {
    this.#consumer = consumer
    this.#batches = batches
    this.#ends = new Array(partitions).fill(0)
    this.#backlogOffsets = [...this.#ends]
  }

  static async start(address: string, batches: EventBatch[], partitions: number): Promise<Load> {
    const load = new Load(await WireClient.connect(address), batches, partitions)
    while (load.#producers.length < PRODUCERS) {
      const client = await WireClient.connect(address)
      const none = { transactionalId: null, producerId: -1, producerEpoch: -1 }
      const response = await client.call('InitProducerId', 0, { ...none, transactionTimeoutMs: 0 })
      check(response.errorCode)
      load.#producers.push({ client, id: response.producerId, sequences: [...load.#ends] })
    }
    return load
  }

  /** Each call goes on until it has at least `bytesMin` of batches, and returns their bytes. */
  async produce(bytesMin: number): Promise<number> {
    const before = this.backlogBytes
    const send = async (producer: Producer): Promise<void> => {
      while (this.backlogBytes - before < bytesMin) await this.#send(producer)
    }
    await Promise.all(this.#producers.flatMap(one => new Array(IN_FLIGHT).fill(one)).map(send))
    return this.backlogBytes - before
  }

  /** Produces, while the consumer follows the ends of all partitions. */
  async follow(bytesMin: number): Promise<number> {
    const offsets = [...this.#ends]
    const [sent, read] = await Promise.all([this.produce(bytesMin), this.#read(offsets, bytesMin)])
    await this.#read(offsets, sent - read)
    assert.deepEqual(offsets, this.#ends)
    return sent
  }

  async readBacklog(bytesMin: number): Promise<number> {
    const bytes = await this.#read(this.#backlogOffsets, bytesMin)
    this.backlogBytes -= bytes
    return bytes
  }

  [Symbol.dispose](): void {
    this.#consumer.close()
    for (const { client } of this.#producers) client.close()
  }

  async #send({ client, id, sequences }: Producer): Promise<void> {
    const partitionData = []
    const full = this.backlogBytes + MIB
    while (this.backlogBytes < full && partitionData.length < sequences.length) {
      const index = this.#sentBatches % sequences.length
      const { bytes, events } = this.#batches[this.#sentBatches++ % this.#batches.length]
      partitionData.push({ index, records: [withSequence(bytes, id, sequences[index])] })
      sequences[index] += events
      this.#ends[index] += events
      this.backlogBytes += bytes.length
    }
    const { responses } = await client.call('Produce', 3, {
      ...{ transactionalId: null, acks: -1, timeoutMs: 60_000 },
      topicData: [{ name: TOPIC, partitionData }],
    })
    for (const { errorCode } of responses[0].partitionResponses) check(errorCode)
  }

  /** Checks the offset and the checksum of each batch, and advances `offsets`. */
  async #read(offsets: number[], bytesMin: number): Promise<number> {
    let readBytes = 0
    while (readBytes < bytesMin) {
      // As with real consumers, the partitions that were left out of a full response come first.
      const wanted = offsets
        .map((offset, partition) => ({ partition, offset }))
        .sort((a, b) => a.offset - b.offset)
      const request = { ...requestOf(wanted, {}), maxWaitMs: 500, minBytes: 1, maxBytes: 50 * MIB }
      const { responses } = await this.#consumer.call('Fetch', 4, request)
      for (const { partitionIndex: at, errorCode, records } of responses[0].partitions) {
        check(errorCode)
        const bytes = records[0] as Buffer | undefined
        if (bytes === undefined || bytes.length === 0) continue
        assert.ok(isWhole(bytes, { baseOffset: offsets[at], lastOffset: this.#ends[at] - 1 }))
        offsets[at] = offsetAfter(bytes)
        readBytes += bytes.length
      }
    }
    return readBytes
  }
}
