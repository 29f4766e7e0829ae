/** The producers of one topic, which are offered batches at a steady rate. */
import { sleep } from '../../../src/shared/clock.ts'
import { type Partition, Producer, type ProducerSettings, Tally } from './producer.ts'

const STEP_MS = 25

export interface CrowdSettings extends ProducerSettings {
  readonly producers: number
  /** The partitions of each producer. */
  readonly width: number
}

export class Crowd {
  offerMBs = 0
  readonly topic: string
  readonly settings: CrowdSettings
  readonly partitions: readonly Partition[]
  readonly #producers: readonly Producer[]
  readonly #timer: NodeJS.Timeout
  #owed = 0
  #offers = 0

  constructor(topic: string, settings: CrowdSettings) {
    const { producers, width } = settings
    this.topic = topic
    this.settings = settings
    this.#producers = Array.from({ length: producers }, (_, i) => {
      const partitions = Array.from({ length: width }, (_, k) => i * width + k)
      return new Producer(i + 1, topic, partitions, settings)
    })
    this.partitions = this.#producers.flatMap(({ partitions }) => partitions)
    this.#timer = setInterval(() => this.#step(), STEP_MS)
  }

  get fatal(): string[] {
    return this.#producers.flatMap(({ fatal }) => fatal)
  }

  /** The longest time that a partition has waited without an acknowledgement. */
  get stallMs(): number {
    const nowMs = performance.now()
    const stalls = this.partitions.map(({ stallMs, pending, progressAt }) =>
      Math.max(stallMs, pending.length > 0 ? nowMs - progressAt : 0),
    )
    return Math.max(0, ...stalls)
  }

  /** Counts from now on. */
  newTally(): Tally {
    const tally = new Tally()
    for (const producer of this.#producers) producer.tally = tally
    return tally
  }

  /** Makes so many batches for each partition at once. */
  burst(batches: number): void {
    for (const producer of this.#producers) {
      for (let i = 0; i < batches; i++) producer.offer()
      producer.step()
    }
  }

  /** Offers no more. @returns whether all batches were acknowledged in time */
  async drain(withinMs: number, stepMs = 100): Promise<boolean> {
    const endMs = performance.now() + withinMs
    const isDone = (): boolean => this.#producers.every(producer => producer.isDone)
    this.offerMBs = 0
    while (!isDone() && performance.now() < endMs) await sleep(stepMs)
    return isDone()
  }

  stop(): void {
    clearInterval(this.#timer)
    for (const producer of this.#producers) producer.disconnect()
  }

  #step(): void {
    const { width, batchBytes } = this.settings
    const producers = this.#producers
    if (producers.length === 0) return
    this.#owed += (STEP_MS * this.offerMBs * 1000) / (width * batchBytes)
    for (; this.#owed >= 1; this.#owed--) producers[this.#offers++ % producers.length].offer()
    for (const producer of producers) producer.step()
  }
}
