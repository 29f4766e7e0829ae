/** Tells how a shard is related to a shard of another cluster. */
import {
  lineageOf,
  mayOverlap,
  type OriginFile,
  sharedHistory,
} from '../../../codec/bucket/origin-file.ts'
import type { Relative } from './decide.ts'

export interface PlacedShard {
  readonly origin: OriginFile
  /** The shards of its cluster, by number; empty if their order is unknown. */
  readonly shards: readonly string[]
}

/** @returns undefined if `other` needs nothing that `own` has to keep */
export function kinshipOf(
  own: PlacedShard,
  other: PlacedShard,
): Pick<Relative, 'sharedUpTo' | 'isElder'> | undefined {
  const sharedUpTo = sharedHistory(own.origin, other.origin)
  if (sharedUpTo === undefined || !maySharePartitions(own, other)) return undefined
  return { sharedUpTo, isElder: !lineageOf(other.origin).includes(own.origin.shard) }
}

/** The children of a split shard have a common ancestor, but no common partition. */
function maySharePartitions(a: PlacedShard, b: PlacedShard): boolean {
  const [ofA, ofB] = [a, b].map(({ origin, shards }) => shards.indexOf(origin.shard))
  if (ofA < 0 || ofB < 0) return true
  return mayOverlap(ofA, a.shards.length, ofB, b.shards.length)
}
