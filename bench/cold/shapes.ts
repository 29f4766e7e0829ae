/** The sizes of large stores, and how their rounds (formula.ts) lie in levels. */

export interface Shape {
  readonly partitions: number
  /**
   * Oldest first, so the deepest level first. Each run has one span of time of all partitions, as
   * levelled compaction leaves them. Only level 0 may have several runs.
   */
  readonly runs: readonly { readonly level: number; readonly rounds: number }[]
  /** Default 1. */
  readonly shards?: number
  /** Extents of an object. Default 50. */
  readonly perObject?: number
  /** Bytes of a table without its index and filters. Default: as in a compaction. */
  readonly tableBytesMax?: number
  /** Whether a broker has made the topic, and so keeps it up. Default false. */
  readonly isOfBroker?: boolean
}

/** A full memtable has so many rounds of a shard with 1250 partitions. */
const FLUSH_ROUNDS = 240
const ROUNDS_MIN = 100

/**
 * Runs as compaction leaves them: two flushes in level 0, four in level 1, and ten times as many in
 * each further level. With the default, these are the levels of a store of 10 000 partitions.
 */
export function levelled(rounds: number, flushRounds: number = FLUSH_ROUNDS): Shape['runs'] {
  const runs: { level: number; rounds: number }[] = []
  for (let left = rounds; left > 0; left -= runs[0].rounds) {
    const level = Math.max(0, runs.length - 1)
    const flushes = level === 0 ? 1 : 4 * 10 ** (level - 1)
    runs.unshift({ level, rounds: Math.min(left, flushes * flushRounds) })
  }
  return runs
}

export function roundsOf({ runs }: Shape): number {
  return runs.reduce((sum, { rounds }) => sum + rounds, 0)
}

/** The store for which the default caches are meant: 10 000 partitions in 8 shards. */
export const BILLION = 1e9

/** @param extents rounded down to whole rounds @throws Error when that leaves too few */
export function shapeOf(extents: number, partitions: number, more: Partial<Shape> = {}): Shape {
  const rounds = Math.floor(extents / partitions)
  if (rounds < ROUNDS_MIN) {
    throw new Error(`${partitions} partitions need at least ${ROUNDS_MIN * partitions} extents`)
  }
  // A small store still gets several levels.
  const flushRounds = Math.min(FLUSH_ROUNDS, Math.ceil(rounds / 8))
  return { partitions, runs: levelled(rounds, flushRounds), ...more }
}
