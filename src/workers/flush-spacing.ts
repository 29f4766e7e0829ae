/**
 * Spreads the flushes of a worker's shards over time. Shards with the same load would fill their
 * memtables, and be flushed, at the same moment. So the fullest memtable is frozen as soon as all n
 * together have the bytes of memtables that are filled to 1/n, 2/n ... n/n. From then on one is
 * full after the other.
 */
import type { Shard } from './lsm/shard.ts'

/** The memtables are looked at this many times while the bytes of one are written. */
const CHECKS_PER_MEMTABLE = 16

export class FlushSpacing {
  readonly #shards: ReadonlyMap<number, Shard>
  readonly #memtableBytesMax: number
  /** Bytes that were written since the last look. */
  #uncheckedBytes = 0

  constructor(shards: ReadonlyMap<number, Shard>, memtableBytesMax: number) {
    this.#shards = shards
    this.#memtableBytesMax = memtableBytesMax
  }

  /** Call it after a write was answered. */
  wrote(shard: Shard, batchBytes: number): void {
    shard.freezeIfFull()
    this.#uncheckedBytes += batchBytes
    if (this.#uncheckedBytes * CHECKS_PER_MEMTABLE > this.#memtableBytesMax) this.#freezeFullest()
  }

  #freezeFullest(): void {
    this.#uncheckedBytes = 0
    let [written, sum] = [0, 0]
    let largest: Shard | undefined
    for (const shard of this.#shards.values()) {
      const { writtenBytes } = shard
      if (writtenBytes === 0) continue
      written++
      sum += writtenBytes
      if (largest === undefined || writtenBytes > largest.writtenBytes) largest = shard
    }
    if (sum > ((written + 1) / 2) * this.#memtableBytesMax) largest?.freeze()
  }
}
