/** A request must not name a topic, partition or config twice: Kafka refuses such items. */
import { atOnce, itemsIn, type Walk } from '../base/in-slices.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'

/** Knows which keys a list has more than once. */
export class Repeated<T> {
  /** The first item of each key. */
  readonly distinct: T[] = []
  readonly #keyOf: (item: T) => string
  readonly #repeated = new Set<string>()

  /** For a short list. @param keyOf names an item, also in the message of a refusal */
  constructor(items: Iterable<T>, keyOf: (item: T) => string) {
    this.#keyOf = keyOf
    atOnce(this.#add(items))
  }

  /** As the constructor, for a list of any length. */
  static *among<T>(items: Iterable<T>, keyOf: (item: T) => string): Walk<Repeated<T>> {
    const repeated = new Repeated<T>([], keyOf)
    yield* repeated.#add(items)
    return repeated
  }

  *#add(items: Iterable<T>): Walk {
    const seen = new Set<string>()
    for (const item of items) {
      const key = this.#keyOf(item)
      if (seen.has(key)) this.#repeated.add(key)
      else this.distinct.push(item)
      seen.add(key)
      yield itemsIn(key)
    }
  }

  /** @throws KafkaError INVALID_REQUEST when another item has the same key */
  check(item: T): void {
    const key = this.#keyOf(item)
    if (this.#repeated.has(key)) throw namedTwice(key)
  }
}

export function namedTwice(key: string): KafkaError {
  return new KafkaError(ERROR.INVALID_REQUEST, `the request names ${key} more than once`)
}
