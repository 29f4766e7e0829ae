/** How often things have happened, by their names. */
export class Counts extends Map<string, number> {
  add(name: string, count = 1): void {
    this.set(name, (this.get(name) ?? 0) + count)
  }

  addAll(counts: Counts): void {
    for (const [name, count] of counts) this.add(name, count)
  }
}
