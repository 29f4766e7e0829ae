/** Lookups that the parts of the checker share. */
import type { Span } from './events.ts'

/** The value of a key, which is made if it is missing. */
export function entryOf<K, V>(map: Map<K, V>, key: K, make: () => V): V {
  const found = map.get(key)
  if (found !== undefined) return found
  const made = make()
  map.set(key, made)
  return made
}

/**
 * Pairs each read with the greatest rank among the writes that had ended when it began, or with
 * -Infinity if there was none.
 */
export function* withGreatestBefore<R extends Span, W extends Span>(
  reads: readonly R[],
  writes: readonly W[],
  rankOf: (write: W) => number,
): Iterable<[read: R, rank: number]> {
  const byEnd = writes.toSorted((a, b) => a.end - b.end)
  let [next, greatest] = [0, -Infinity]
  for (const read of reads.toSorted((a, b) => a.start - b.start)) {
    for (; next < byEnd.length && byEnd[next].end < read.start; next++) {
      greatest = Math.max(greatest, rankOf(byEnd[next]))
    }
    yield [read, greatest]
  }
}
