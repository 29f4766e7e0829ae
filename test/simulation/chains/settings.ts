/** The cluster of a seed, and the options of its nodes. */
import type { Dice } from '../../support/dice.ts'

export const SEGMENT_BYTES = 65_536
/** The smallest disk: a node must make progress on any disk of this size. */
export const DISK_BYTES_MIN: number = 5 * SEGMENT_BYTES
export const DISK_BYTES_MAX: number = 8 * SEGMENT_BYTES
/** No small disk lets the log reach this. A node's reserve for its start is a sixteenth of it. */
export const LOG_BYTES_MAX: number = 16 * SEGMENT_BYTES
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
  /** The nodes whose disks are smaller than the limits of their logs. Node 1 leads shard 0. */
  readonly smallDisks: 'none' | 'some' | 'all but node 1' | 'all'
  /** With small memtables the cache fills a disk, and with large ones the log does. */
  readonly memtableBytesMax: number
  readonly cacheBytesMax: number
  readonly valueBytesMax: number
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
  }
}
