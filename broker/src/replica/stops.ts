/**
 * Where one connection has stopped in each partition that it has read from a replica.
 *
 * Invariant: the stops of a topic that exists stay as long as the connection. A fetch session omits
 * its quiet partitions, so no later fetch would bring a forgotten stop back.
 */
import type { Topic } from '../topics/registry.ts'

/** A connection keeps the stops of at least so many deleted topics, which may be created again. */
export const DELETED_TOPICS_KEPT = 1000

type Named = Pick<Topic, 'name' | 'topicId'>

/** The client goes on at `next`, or at `asked` if it has dropped the last response. */
interface Stop {
  readonly topicId: string
  readonly asked: number
  readonly next: number
}

export class Stops {
  /** By topic name and partition. The topic that was read last comes last. */
  readonly #topics = new Map<string, Map<number, Stop>>()
  readonly #hasTopic: (name: string) => boolean
  #pruneAtSize = 2 * DELETED_TOPICS_KEPT

  constructor(hasTopic: (name: string) => boolean) {
    this.#hasTopic = hasTopic
  }

  note({ name, topicId }: Named, partition: number, asked: number, next: number): void {
    const stops = this.#topics.get(name) ?? new Map<number, Stop>()
    this.#topics.delete(name)
    this.#topics.set(name, stops.set(partition, { topicId, asked, next }))
    if (this.#topics.size >= this.#pruneAtSize) this.#prune()
  }

  /** Whether a fetch goes on where it has stopped in an earlier topic. It is true only once. */
  takeEarlier({ name, topicId }: Named, partition: number, offset: number): boolean {
    const stops = this.#topics.get(name)
    const stop = stops?.get(partition)
    if (stop === undefined || stop.topicId === topicId) return false
    stops?.delete(partition)
    return offset === stop.asked || offset === stop.next
  }

  #prune(): void {
    const deleted = [...this.#topics.keys()].filter(name => !this.#hasTopic(name))
    for (const name of deleted.slice(0, -DELETED_TOPICS_KEPT)) this.#topics.delete(name)
    this.#pruneAtSize = this.#topics.size + DELETED_TOPICS_KEPT
  }
}
