/** A value for each of some partitions, in the order of their first set(). */
import type { OffsetPlace } from './rows.ts'

export class ByPartition<T> {
  readonly topics: Map<string, Map<number, T>> = new Map()

  get({ topicId, partition }: OffsetPlace): T | undefined {
    return this.topics.get(topicId)?.get(partition)
  }

  set({ topicId, partition }: OffsetPlace, value: T): void {
    const values = this.topics.get(topicId)
    if (values === undefined) this.topics.set(topicId, new Map<number, T>().set(partition, value))
    else values.set(partition, value)
  }

  /** The values in the order of the keys of their rows, which the metastore then need not sort. */
  *sorted(): Generator<T> {
    for (const topicId of [...this.topics.keys()].sort()) {
      const values = this.topics.get(topicId) as Map<number, T>
      if (values.size === 1) yield* values.values()
      else for (const at of new Int32Array(values.keys()).sort()) yield values.get(at) as T
    }
  }
}
