/** A request must not name a topic, partition or config twice: Kafka refuses such items. */
import { ERROR, KafkaError } from '../protocol/errors.ts'

/** Knows which keys a list has more than once. */
export class Repeated<T> {
  /** The first item of each key. */
  readonly distinct: T[] = []
  readonly #keyOf: (item: T) => string
  readonly #repeated = new Set<string>()

  /** @param keyOf names an item, also in the message of a refusal */
  constructor(items: readonly T[], keyOf: (item: T) => string) {
    this.#keyOf = keyOf
    const seen = new Set<string>()
    for (const item of items) {
      const key = keyOf(item)
      if (seen.has(key)) this.#repeated.add(key)
      else this.distinct.push(item)
      seen.add(key)
    }
  }

  /** @throws KafkaError INVALID_REQUEST when another item has the same key */
  check(item: T): void {
    const key = this.#keyOf(item)
    if (!this.#repeated.has(key)) return
    throw new KafkaError(ERROR.INVALID_REQUEST, `the request names ${key} more than once`)
  }
}
