/** The cluster of a seed, and the options of its nodes. */
import type { Dice } from '../../support/dice.ts'

/** The sizes of small disks, in log segments. A node must make progress on the smallest. */
export const DISK_SEGMENTS = { min: 5, max: 8 } as const
/** `logBytesMax`, which no small disk holds. A node's reserve for its start is a sixteenth of it. */
export const LOG_SEGMENTS = 16
/** The default of tailIntervalMs. */
export const RPO_MS = 5000

export interface ChainSettings {
  /** Every node is a voter of every shard. */
  readonly nodes: number
  /** A single node has no `cluster` option. */
  readonly isSolo: boolean
  readonly hasClusterId: boolean
  readonly interruptsCreation: boolean
  readonly shards: number
  /** The other shards get a write now and then, which keeps an old segment of the log. */
  readonly busyShards: number
  readonly pageBytes: number
  /** A log with segments above 64 KiB can fall back to smaller ones. */
  readonly segmentBytes: number
  /** The nodes whose disks are smaller than the limits of their logs. Node 1 leads shard 0. */
  readonly smallDisks: 'none' | 'some' | 'all but node 1' | 'all'
  /** With small memtables the cache fills a disk, and with large ones the log does. */
  readonly memtableBytesMax: number
  readonly cacheBytesMax: number
  readonly valueBytesMax: number
  /** So many writes begin together. A large burst is in flight before a full disk can stop it. */
  readonly burst: number
  /** Whether idempotent producers call append() beside the writers. Only a scenario sets it. */
  readonly hasProducers?: boolean
  /** See SimWorkersOptions. */
  readonly hasOrderedIds?: boolean
}

export function drawSettings(dice: Dice): ChainSettings {
  const nodes = dice.pick([1, 1, 1, 3, 3, 3, 5])
  const shards = dice.whole(1, 3)
  return {
    nodes,
    isSolo: nodes === 1 && dice.chance(80),
    hasClusterId: dice.chance(40),
    interruptsCreation: dice.chance(70),
    shards,
    busyShards: dice.whole(1, shards),
    pageBytes: dice.pick([512, 4096]),
    smallDisks: dice.pick(['none', 'none', 'some', 'all but node 1', 'all', 'all']),
    memtableBytesMax: dice.pick([65_536, 1_048_576]),
    cacheBytesMax: dice.pick([0, 2 ** 32, 2 ** 32]),
    valueBytesMax: dice.pick([6000, 12_000]),
    burst: dice.pick([1, 1, 12]),
    segmentBytes: dice.chance(20) ? 131_072 : 65_536,
  }
}
