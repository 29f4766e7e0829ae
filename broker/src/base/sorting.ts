/** Sorts a list of any length in a walk (in-slices.ts). */
import { STEP_ITEMS, type Walk } from './in-slices.ts'

/** As items.toSorted(), and as stable. */
export function* sorting<T>(items: readonly T[], compare: (a: T, b: T) => number): Walk<T[]> {
  if (items.length <= STEP_ITEMS) {
    yield items.length
    return items.toSorted(compare)
  }
  const middle = items.length >> 1
  const left = yield* sorting(items.slice(0, middle), compare)
  const right = yield* sorting(items.slice(middle), compare)
  const merged: T[] = []
  let [l, r] = [0, 0]
  while (l < left.length && r < right.length) {
    merged.push(compare(right[r], left[l]) < 0 ? right[r++] : left[l++])
    if (merged.length % STEP_ITEMS === 0) yield STEP_ITEMS
  }
  return merged.concat(left.slice(l), right.slice(r))
}
