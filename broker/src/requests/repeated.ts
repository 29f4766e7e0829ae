/** A request must not name a topic, partition or config twice: Kafka refuses such items. */
import { itemsIn, type Walk } from '../base/in-slices.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'

interface Repeated<T> {
  /** The first item of each key. */
  readonly distinct: T[]
  /** @throws KafkaError INVALID_REQUEST when another item has the same key */
  check(item: T): void
}

/**
 * Finds the keys that a list has more than once.
 * @param keyOf names an item, also in the message of a refusal
 */
export function* repeatedAmong<T>(
  items: Iterable<T>,
  keyOf: (item: T) => string,
): Walk<Repeated<T>> {
  const [seen, repeated] = [new Set<string>(), new Set<string>()]
  const distinct: T[] = []
  for (const item of items) {
    const key = keyOf(item)
    if (seen.has(key)) repeated.add(key)
    else distinct.push(item)
    seen.add(key)
    yield itemsIn(key)
  }
  const check = (item: T): void => {
    if (repeated.has(keyOf(item))) throw namedTwice(keyOf(item))
  }
  return { distinct, check }
}

export function namedTwice(key: string): KafkaError {
  return new KafkaError(ERROR.INVALID_REQUEST, `the request names ${key} more than once`)
}
