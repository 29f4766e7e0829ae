/** Cuts a Produce request into parts, each of which the main thread can check in one step. */
import type { RequestOf } from '../protocol/apis.ts'

export const PART_BATCHES = 1024

type TopicData = RequestOf<'Produce'>['topicData']
export type PartitionData = TopicData[number]['partitionData'][number]
export type Sent = readonly [topic: string, data: PartitionData]

export class ProduceParts {
  readonly #topics: TopicData
  /** The place of the next batch: its topic in the request, and its entry in that topic. */
  #topic = 0
  #entry = 0

  constructor(topics: TopicData) {
    this.#topics = topics
  }

  /** The next batches in the order of the request; none after the last. */
  next(): Sent[] {
    const part: Sent[] = []
    while (this.#topic < this.#topics.length && part.length < PART_BATCHES) {
      const { name, partitionData } = this.#topics[this.#topic]
      if (this.#entry < partitionData.length) part.push([name, partitionData[this.#entry++]])
      else {
        this.#topic++
        this.#entry = 0
      }
    }
    return part
  }
}
