/** Small helpers for state that clients can grow. */

export { RecentMap } from '../base/recent-map.ts'

/** A condition variable. All waiters share one promise. */
export class Condition {
  #next: Promise<void> | undefined
  #wake: (() => void) | undefined

  /** Resolves at the next notify(). */
  wait(): Promise<void> {
    this.#next ??= new Promise(resolve => {
      this.#wake = resolve
    })
    return this.#next
  }

  notify(): void {
    this.#wake?.()
    this.#next = undefined
    this.#wake = undefined
  }
}

/** As Map.groupBy(), which Node 20 lacks. */
export function groupBy<T, K>(items: Iterable<T>, keyOf: (item: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>()
  for (const item of items) {
    const key = keyOf(item)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [item])
    else group.push(item)
  }
  return groups
}
