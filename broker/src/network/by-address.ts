/** Connections, grouped by their client's address. An address without connections has no entry. */
export class ByAddress<T extends { readonly remoteAddress: string }> {
  readonly #groups = new Map<string, Set<T>>()
  #size = 0

  get size(): number {
    return this.#size
  }

  countOf(address: string): number {
    return this.#groups.get(address)?.size ?? 0
  }

  groups(): Iterable<ReadonlySet<T>> {
    return this.#groups.values()
  }

  /** @param one is not in the set yet */
  add(one: T): void {
    const group = this.#groups.get(one.remoteAddress) ?? new Set()
    this.#groups.set(one.remoteAddress, group.add(one))
    this.#size++
  }

  delete(one: T): boolean {
    const group = this.#groups.get(one.remoteAddress)
    if (!group?.delete(one)) return false
    if (group.size === 0) this.#groups.delete(one.remoteAddress)
    this.#size--
    return true
  }
}
