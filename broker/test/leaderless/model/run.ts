/** One seed of the model: producers and a consumer on a new topic, in phases. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Metastore, TopicPartition } from 'waymark'
import type { Dice } from '../../../../test/support/dice.ts'
import { until } from '../../../../test/support/until.ts'
import { ERROR } from '../../../src/protocol/errors.ts'
import type { Note } from '../rig/history.ts'
import { type LogRecord, recordsOf, storedRecords } from '../rig/records.ts'
import { BROKERS, type Brokers } from './brokers.ts'
import { ModelProducer, RETRIABLE, SEQUENCES } from './producer.ts'

const PRODUCERS = 8
const PARTITIONS = 3
const STEPS = 100
const STEP_MS = 4
const ROUNDS = 3
/** A producer with so many unacknowledged records adds none. */
const BACKLOG_MAX = 30

export class Run {
  readonly #brokers: Brokers
  readonly #dice: Dice
  readonly #note: Note
  readonly #topicId = randomUUID()
  readonly #producers: ModelProducer[]
  /** By partition: the consumer's records. */
  readonly #consumed: LogRecord[][] = Array.from({ length: PARTITIONS }, () => [])

  constructor(brokers: Brokers, dice: Dice, note: Note) {
    this.#brokers = brokers
    this.#dice = dice
    this.#note = note
    this.#producers = Array.from({ length: PRODUCERS }, (_, id) => {
      const wraps = dice.chance(25)
      const producer = new ModelProducer(
        id % 2 === 0 ? 'java' : 'librdkafka',
        id,
        wraps ? SEQUENCES - 5 : 0,
        (broker, batch) => brokers.produce(broker, this.#partition(id % PARTITIONS), batch),
      )
      // The wrap is inside a batch, because an unknown producer's sequence 0 counts as its first.
      if (wraps) for (const count of [2, 2, 3]) producer.add(count)
      return producer
    })
  }

  /** Writes under faults, and then without them until nothing is in flight. */
  async phase(failsOver: boolean): Promise<void> {
    const [brokers, dice] = [this.#brokers, this.#dice]
    await this.#hang(dice.some(this.#producers))
    brokers.faultPercent = dice.pick([10, 30, 60])
    const [movePercent, disconnectPercent] = [dice.pick([1, 5, 15]), dice.pick([1, 5, 25])]
    for (const producer of this.#producers) {
      if (dice.chance(30) && producer.deliveries.unsettled === 0) producer.leaveGap()
      producer.add(1)
    }
    const failover = failsOver ? sleep(dice.below(STEPS * STEP_MS)) : undefined
    const background = Promise.allSettled([
      failover?.then(() => brokers.failOver(this.#partition(0))),
      this.#consume(dice.fork(), 20),
      ...BROKERS.map(broker => this.#maintain(broker)),
    ])
    for (let step = 0; step < STEPS; step++) {
      for (const [id, producer] of this.#producers.entries()) {
        const [count, broker] = [dice.whole(1, 3), dice.pick(BROKERS)]
        if (dice.chance(30) && producer.deliveries.unsettled < BACKLOG_MAX) producer.add(count)
        if (dice.chance(movePercent)) producer.broker = broker
        if (dice.chance(disconnectPercent)) {
          this.#note({ type: 'disconnect', broker, id })
          producer.disconnect(broker)
        }
        producer.step()
      }
      await sleep(STEP_MS)
    }
    for (const one of await background) if (one.status === 'rejected') throw one.reason
    brokers.faultPercent = 0
    await until('all producers have their responses', () => {
      for (const producer of this.#producers) producer.step()
      return brokers.inFlight === 0 && this.#producers.every(p => p.deliveries.unsettled === 0)
    })
  }

  async check(store: Metastore): Promise<void> {
    const records = await storedRecords(store, this.#topicId, PARTITIONS)
    this.#note({ type: 'log', records })
    for (const { deliveries } of this.#producers) {
      assert.deepEqual(deliveries.faultsIn(records).slice(0, 5), [])
    }
    await until('the consumer has read the log', async () => {
      await this.#consume(this.#dice, 5)
      return this.#consumed.flat().length >= records.length
    })
    assert.deepEqual(this.#consumed.flat(), records)
  }

  /** Makes retries that are older than the last five batches, some of them in merged extents. */
  async #hang(producers: readonly ModelProducer[]): Promise<void> {
    const send = async (batches: number): Promise<void> => {
      for (let left = batches; left > 0; left--) {
        for (const producer of producers) producer.add(1)
        for (const producer of producers) producer.step()
      }
      await until('the brokers have responded', () => this.#brokers.inFlight === 0)
    }
    for (const producer of producers) producer.hanging = producer.broker
    await send(this.#dice.whole(1, 3))
    for (const producer of producers) producer.broker = (producer.broker % BROKERS.length) + 1
    await send(3)
    await send(3)
    const topics = [{ topicId: this.#topicId }]
    await this.#brokers.call(this.#dice.pick(BROKERS), log => log.maintain(topics))
    for (const producer of producers) for (const broker of BROKERS) producer.disconnect(broker)
  }

  /** These rounds meet the producers, the consumer and the failover. */
  async #maintain(broker: number): Promise<void> {
    for (let left = ROUNDS; left > 0; left--) {
      await sleep((STEPS * STEP_MS) / ROUNDS)
      const topics = [{ topicId: this.#topicId }]
      const report = await this.#brokers.call(broker, log => log.maintain(topics))
      if (report?.writtenObjects) this.#note({ type: 'merge', broker })
    }
  }

  async #consume(dice: Dice, fetches: number): Promise<void> {
    for (let left = fetches; left > 0; left--) {
      const wanted = this.#consumed.map(({ length }, partition) => {
        const maxBytes = dice.pick([1, 500, 100_000])
        return { topicPartition: this.#partition(partition), offset: length, maxBytes }
      })
      const broker = dice.pick(BROKERS)
      const results = await this.#brokers.call(broker, log => log.fetch(wanted, { waitMs: 20 }))
      for (const [partition, { errorCode, records }] of results?.entries() ?? []) {
        this.#note({ type: 'fetch', broker, ...wanted[partition], errorCode })
        if (RETRIABLE.includes(errorCode)) continue
        assert.equal(errorCode, ERROR.NONE)
        this.#consumed[partition].push(...recordsOf(records, partition))
      }
    }
  }

  #partition(partition: number): TopicPartition {
    return { topicId: this.#topicId, partition }
  }
}
