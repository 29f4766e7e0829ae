/** Works on many topics or partitions, some at a time. */
import { nextTurn } from 'waymark/internal'

const SLICE_ITEMS = 128

/**
 * The items of a slice share the metastore's round trips, and the registry's writes. Clients get a
 * turn between two slices.
 * @param isOver true: no further slice begins
 * @returns the results in the order of the items
 */
export async function inSlices<T, R>(
  items: Iterable<T>,
  work: (item: T, index: number) => Promise<R>,
  isOver?: () => boolean,
): Promise<R[]> {
  const results: R[] = []
  const slice: Promise<R>[] = []
  for (const item of items) {
    if (slice.length === SLICE_ITEMS) {
      results.push(...(await Promise.all(slice.splice(0))))
      await nextTurn()
      if (isOver?.()) break
    }
    slice.push(work(item, results.length + slice.length))
  }
  return results.concat(await Promise.all(slice))
}
