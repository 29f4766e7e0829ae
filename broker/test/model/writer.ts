/**
 * Idempotent producers that write whatever happens, as clients do: what was not acknowledged is
 * sent again, in its order. And a consumer that checks what they have written.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '../../../test/support/random.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytesAt, checkBatch } from '../../src/protocol/record-batch.ts'
import { batchBytes } from '../batches.ts'
import { WireClient } from '../support/wire-client.ts'
import { fetch, produce, type Topic } from './calls.ts'

/** Records of each batch. Batch n of a producer begins with sequence n * RECORDS. */
const RECORDS = 2
/** No batch is sent before the one that is so many before it was acknowledged. */
const IN_FLIGHT_MAX = 5
const VALUE_BYTES_MAX = 3000
const AGAIN_MS = 20
/** A writer or reader that fails so often in a row has no hope. */
const FAILURES_MAX = 1000
/** Of writes, the share after which the connection is cut, so that their answers are lost. */
const LOST_PERCENT = 3

/** Errors that clients answer by sending again. */
const TRANSIENT: ReadonlySet<number> = new Set([
  ...[ERROR.NOT_LEADER_OR_FOLLOWER, ERROR.KAFKA_STORAGE_ERROR, ERROR.REQUEST_TIMED_OUT],
])

/** One idempotent producer of one partition. */
export class Writer {
  readonly producerId: number
  readonly #topic: Topic
  readonly #partition: number
  readonly #random: Random
  /** The offsets of the batches, by their number; undefined: not acknowledged yet. */
  readonly offsets: (number | undefined)[] = []
  #failuresInRow = 0
  /** The first batch that is not acknowledged. */
  #first = 0

  constructor(producerId: number, topic: Topic, partition: number, random: Random) {
    this.producerId = producerId
    this.#topic = topic
    this.#partition = partition
    this.#random = random
  }

  /** Writes new batches until `isOver`, and then until all are acknowledged. */
  async write(address: string, isOver: () => boolean): Promise<void> {
    let client: WireClient | undefined
    for (let batches = this.#next(isOver()); batches.length > 0; batches = this.#next(isOver())) {
      try {
        client ??= await WireClient.connect(address)
        const hasFailed = await this.#send(client, batches)
        this.#failuresInRow = hasFailed ? this.#failuresInRow + 1 : 0
        if (hasFailed) await sleep(AGAIN_MS)
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error
        this.#failuresInRow++
        client?.close()
        client = undefined
        await sleep(AGAIN_MS)
      }
      assert.ok(this.#failuresInRow < FAILURES_MAX, `batch ${batches[0]} is never taken`)
    }
    client?.close()
  }

  /** The numbers of the batches to send: those that are not acknowledged, and some new ones. */
  #next(isOver: boolean): number[] {
    const { offsets } = this
    while (offsets[this.#first] !== undefined) this.#first++
    const end = isOver ? 0 : this.#first + 1 + this.#random.below(IN_FLIGHT_MAX)
    while (offsets.length < end) offsets.push(undefined)
    const isMissing = (number: number): boolean => offsets[number] === undefined
    return [...offsets.keys()].slice(this.#first).filter(isMissing)
  }

  /** @returns whether a batch was refused */
  async #send(client: WireClient, batches: readonly number[]): Promise<boolean> {
    const sending: ReturnType<typeof produce>[] = []
    for (const number of batches) {
      // So that some come when an earlier one was refused already.
      if (this.#random.below(10) === 0) await sleep(this.#random.below(30))
      const bytes = this.#bytesOf(number)
      const call = produce(client, 9, [{ topic: this.#topic, partition: this.#partition, bytes }])
      call.catch(() => {})
      sending.push(call)
    }
    if (this.#random.below(100) < LOST_PERCENT) client.close()
    let hasFailed = false
    for (const [i, [{ errorCode, baseOffset }]] of (await Promise.all(sending)).entries()) {
      if (errorCode === ERROR.NONE) {
        this.offsets[batches[i]] = baseOffset
        continue
      }
      // One that follows a refused one is out of order until that one was sent again.
      const isBehind = hasFailed && errorCode === ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER
      assert.ok(isBehind || TRANSIENT.has(errorCode), `batch ${batches[i]} got error ${errorCode}`)
      hasFailed = true
    }
    return hasFailed
  }

  #bytesOf(number: number): Buffer {
    const value = Buffer.alloc((number * 7919) % VALUE_BYTES_MAX, `${this.producerId}/${number} `)
    const ids = { producerId: this.producerId, producerEpoch: 0, baseSequence: number * RECORDS }
    const timestamps = Array.from({ length: RECORDS }, () => 1000)
    return batchBytes({ timestamps, value, ...ids })
  }
}

/** Reads a partition that only writers write to, from its first offset on. */
export class Reader {
  readonly #topic: Topic
  readonly #partition: number
  /** The offsets of the batches of each producer, in their order. */
  readonly #offsets = new Map<number, number[]>()
  #next = 0
  #highWatermark = 0

  constructor(topic: Topic, partition: number) {
    this.#topic = topic
    this.#partition = partition
  }

  /** Reads until `isOver`, and then to the end that the log has at that time. */
  async read(address: string, isOver: () => boolean = () => true): Promise<void> {
    const client = await WireClient.connect(address)
    let end: number | undefined
    const wanted = { topic: this.#topic, partition: this.#partition }
    for (let failures = 0; failures < FAILURES_MAX; ) {
      const isLast = isOver()
      const limits = { maxWaitMs: isLast ? 0 : 50 }
      const [answer] = await fetch(client, 12, [{ ...wanted, offset: this.#next }], limits)
      const { errorCode, highWatermark, records } = answer
      if (errorCode !== ERROR.NONE) {
        assert.ok(TRANSIENT.has(errorCode), `offset ${this.#next} got error ${errorCode}`)
        failures++
        await sleep(AGAIN_MS)
        continue
      }
      failures = 0
      assert.ok(highWatermark >= this.#highWatermark, 'the high watermark has gone back')
      this.#highWatermark = highWatermark
      this.#take(Buffer.concat(records))
      if (isLast) end ??= highWatermark
      if (end === undefined || this.#next < end) continue
      client.close()
      return
    }
    assert.fail(`offset ${this.#next} cannot be read`)
  }

  #take(records: Buffer): void {
    for (let at = 0; at < records.length; ) {
      const end = at + batchBytesAt(records, at)
      const batch = checkBatch(records.subarray(at, end), Number.POSITIVE_INFINITY)
      const { producerId, baseSequence, baseOffset, lastOffset } = batch
      const offsets = this.#offsets.get(producerId) ?? []
      this.#offsets.set(producerId, offsets)
      assert.equal(baseOffset, this.#next, 'the log has no gap')
      assert.equal(baseSequence, offsets.length * RECORDS, 'each batch is there once, in its order')
      offsets.push(baseOffset)
      this.#next = lastOffset + 1
      at = end
    }
  }

  /** @param acknowledged offsets by the number of the batch, as a writer has them */
  expect(producerId: number, acknowledged: readonly (number | undefined)[]): void {
    const offsets = this.#offsets.get(producerId) ?? []
    for (const [number, offset] of acknowledged.entries()) {
      if (offset !== undefined) assert.equal(offsets[number], offset, `batch ${number} is lost`)
    }
  }
}
