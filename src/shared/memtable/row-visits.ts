/**
 * Counts the rows that reads of this thread visit: each key that a scan comes to, deleted or not,
 * and each version that is passed on the way to another. A read on the calling thread has a limit,
 * so that it cannot hold up the event loop (main/shard/reads-here.ts).
 */

/** Thrown when a read passes its limit. As with ColdRead, the read may be run again elsewhere. */
export class LongRead {}

class RowVisits {
  /** Since the thread began. */
  count = 0
  #countMax = Number.POSITIVE_INFINITY

  /** @throws LongRead */
  add(): void {
    if (++this.count > this.#countMax) throw new LongRead()
  }

  /** @throws LongRead */
  addMany(rows: number): void {
    this.count += rows
    if (this.count > this.#countMax) throw new LongRead()
  }

  /** add() throws after so many more rows. Set it to Infinity again when the read ends. */
  limit(rows: number): void {
    this.#countMax = this.count + rows
  }
}

export const rowVisits: RowVisits = new RowVisits()
