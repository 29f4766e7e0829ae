/** Callers that append objects with one batch for each of their partitions, and check the results. */
import type { TopicPartition } from '../../src/index.ts'
import type { Answers } from '../harness/answers.ts'
import { Random } from '../harness/random.ts'
import type { LogCalls } from './log-store.ts'

export const BATCH_RECORDS = 100
/** Kafka's default budget of a partition, 1 MiB, holds 32 such batches. */
export const BATCH_BYTES = 32_768
/** Real timestamps are too large for V8's small integers. */
const FIRST_TIMESTAMP = 1.7e12

/** Partitions that are in the same objects, and so have the same offsets. */
export class Group {
  readonly partitions: readonly TopicPartition[]
  /** The base offsets that objects have got since the last check. */
  readonly offsets: number[] = []
  #nextOffset = 0

  constructor(partitions: readonly TopicPartition[]) {
    this.partitions = partitions
  }

  /** The objects have got consecutive offsets, each its own. */
  check(answers: Answers): void {
    for (const offset of this.offsets.splice(0).sort((a, b) => a - b)) {
      answers.expect(offset, this.#nextOffset)
      this.#nextOffset += BATCH_RECORDS
    }
  }
}

/** It makes one call at a time. */
export class Writer {
  readonly #calls: LogCalls
  readonly #group: Group
  readonly #producerIds: readonly number[]
  #appends = 0

  /** @param producerIds they take turns, in a random order. None: the batches have no producer */
  constructor(calls: LogCalls, group: Group, producerIds: readonly number[] = []) {
    this.#calls = calls
    this.#group = group
    this.#producerIds = Array.from(new Random(1).order(producerIds.length), i => producerIds[i])
  }

  /** Appends `count` objects for each producer. */
  async appendForEach(count: number, answers: Answers): Promise<void> {
    for (let i = 0; i < count * this.#producerIds.length; i++) await this.append(answers)
  }

  async append(answers: Answers): Promise<void> {
    const { partitions, offsets } = this.#group
    const [number, turns] = [this.#appends++, this.#producerIds.length || 1]
    const id = this.#producerIds.at(number % turns)
    const sequence = Math.floor(number / turns) * BATCH_RECORDS
    const objectId = await (this.#calls.sharedIdFor?.(partitions) ??
      this.#calls.newObjectId(partitions[0]))
    const batches = partitions.map((topicPartition, i) => ({
      topicPartition,
      recordCount: BATCH_RECORDS,
      position: i * BATCH_BYTES,
      sizeBytes: BATCH_BYTES,
      maxTimestamp: FIRST_TIMESTAMP + number * BATCH_RECORDS,
      producer: id === undefined ? undefined : { id, epoch: 0, sequence },
    }))
    const sizeBytes = batches.length * BATCH_BYTES
    const results = await this.#calls.append({ objectId, sizeBytes, batches })
    const { baseOffset = Number.NaN } = results[0]
    answers.expect(results.length, batches.length)
    for (const result of results) {
      answers.expect(result.status === 'appended' ? result.baseOffset : -1, baseOffset)
    }
    offsets.push(baseOffset)
  }
}

/** A call for runLoad(), which must have at most as many in flight as there are writers. */
export function callOf(writers: readonly Writer[], answers: Answers): () => Promise<void> {
  const idle = [...writers]
  return async () => {
    const writer = idle.pop() as Writer
    await writer.append(answers)
    idle.push(writer)
  }
}
