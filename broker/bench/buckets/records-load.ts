/** Produces batches of events to a broker, and reads them back as a consumer that is behind. */
import assert from 'node:assert/strict'
import { batchesOf, isWhole, offsetAfter } from '../../src/log/producers/stored-batches.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { MIB, requestOf } from '../../test/log/fetches.ts'
import { createTopic, WireClient } from '../../test/support/wire-client.ts'
import type { EventBatch } from '../clients/events.ts'

/** requestOf() names it. */
const TOPIC = 'topic'
/** Enough for several full objects. */
const IN_FLIGHT_BYTES = 24 * MIB

export class RecordsLoad {
  readonly #client: WireClient
  readonly #batches: readonly EventBatch[]
  /** By partition: the offset after the events that were sent, and after those that were read. */
  readonly #ends: number[]
  readonly #positions: number[]
  #sentBatches = 0

  private constructor(client: WireClient, batches: readonly EventBatch[], partitions: number) {
    this.#client = client
    this.#batches = batches
    this.#ends = new Array(partitions).fill(0)
    this.#positions = [...this.#ends]
  }

  static async start(
    address: string,
    batches: readonly EventBatch[],
    partitions: number,
  ): Promise<RecordsLoad> {
    await createTopic(address, TOPIC, partitions)
    return new RecordsLoad(await WireClient.connect(address), batches, partitions)
  }

  /** Sends batches until they have so many bytes as they are stored. @returns their events' bytes */
  async produce(bytesMin: number): Promise<number> {
    let [sentBytes, eventBytes] = [0, 0]
    const send = async (): Promise<void> => {
      while (sentBytes < bytesMin) {
        const number = this.#sentBatches++
        const batch = this.#batches[number % this.#batches.length]
        sentBytes += batch.bytes.length
        eventBytes += batch.eventBytes
        await this.#send(batch, number % this.#ends.length)
      }
    }
    const usualBytes = this.#batches[this.#batches.length >> 1].bytes.length
    await Promise.all(Array.from({ length: Math.ceil(IN_FLIGHT_BYTES / usualBytes) }, send))
    return eventBytes
  }

  /** Reads on until it has so many bytes as they are stored. @returns their events' bytes */
  async consume(bytesMin: number): Promise<number> {
    let [readBytes, eventBytes] = [0, 0]
    while (readBytes < bytesMin) {
      const wanted = this.#positions.map((offset, partition) => ({ partition, offset }))
      const { responses } = await this.#client.call('Fetch', 11, requestOf(wanted, {}))
      const before = readBytes
      for (const { partitionIndex, errorCode, records } of responses[0].partitions) {
        assert.equal(errorCode, ERROR.NONE)
        const bytes = records[0] as Buffer | undefined
        if (bytes === undefined || bytes.length === 0) continue
        const lastOffset = this.#ends[partitionIndex] - 1
        assert.ok(isWhole(bytes, { baseOffset: this.#positions[partitionIndex], lastOffset }))
        this.#positions[partitionIndex] = offsetAfter(bytes)
        readBytes += bytes.length
        for (const { recordCount } of batchesOf(bytes)) {
          const sent = this.#batches.find(({ events }) => events === recordCount)
          eventBytes += (sent ?? assert.fail('this batch was not sent')).eventBytes
        }
      }
      assert.ok(readBytes > before, 'the backlog has ended early')
    }
    return eventBytes
  }

  close(): void {
    this.#client.close()
  }

  async #send({ bytes, events }: EventBatch, index: number): Promise<void> {
    const expected = this.#ends[index]
    this.#ends[index] += events
    const { responses } = await this.#client.call('Produce', 9, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 60_000,
      topicData: [{ name: TOPIC, partitionData: [{ index, records: [bytes] }] }],
    })
    const [{ errorCode, baseOffset }] = responses[0].partitionResponses
    assert.deepEqual([errorCode, baseOffset], [ERROR.NONE, expected])
  }
}
