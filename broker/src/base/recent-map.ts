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
