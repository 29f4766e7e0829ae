/** Small helpers for state that clients can grow. */

/** A map that keeps the `count` entries that were set last, and at most as many older ones. */
export class RecentMap<V> {
  readonly #count: number
  #newer = new Map<string, V>()
  #older = new Map<string, V>()

  constructor(count: number) {
    this.#count = count
  }

  get size(): number {
    return this.#newer.size + this.#older.size
  }

  get(key: string): V | undefined {
    return this.#newer.get(key) ?? this.#older.get(key)
  }

  set(key: string, value: V): void {
    this.#older.delete(key)
    if (this.#newer.set(key, value).size < this.#count) return
    this.#older = this.#newer
    this.#newer = new Map()
  }

  delete(key: string): void {
    this.#newer.delete(key)
    this.#older.delete(key)
  }
}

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
