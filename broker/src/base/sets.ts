/** Makes a set in a walk (in-slices.ts). */
import { itemsIn, type Walk } from './in-slices.ts'

/** As new Set(items.map(keyOf)). */
export function* setOf<T>(items: Iterable<T>, keyOf?: (item: T) => T): Walk<Set<T>> {
  const set = new Set<T>()
  for (const item of items) {
    set.add(keyOf === undefined ? item : keyOf(item))
    yield typeof item === 'string' ? itemsIn(item) : 1
  }
  return set
}
