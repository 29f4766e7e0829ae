/** Works on the topics or partitions of a large request, some at a time. */

const SLICE_ITEMS = 128

/**
 * The items of a slice share the metastore's round trips, and the registry's writes.
 * @returns the results in the order of the items
 */
export async function inSlices<T, R>(
  items: readonly T[],
  work: (item: T, index: number) => Promise<R>,
): Promise<R[]> {
  const results: R[] = []
  for (let at = 0; at < items.length; at += SLICE_ITEMS) {
    const slice = items.slice(at, at + SLICE_ITEMS)
    results.push(...(await Promise.all(slice.map((item, i) => work(item, at + i)))))
  }
  return results
}
