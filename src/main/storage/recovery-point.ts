/**
 * The age of the oldest write that a restore would lose. On a shard's leader it is an upper bound.
 *
 * Invariants
 *  1. Flushed rows count as lost until the bucket's pointer names their manifest.
 *  2. The time at which a row reached this node counts only if this node has committed the row.
 */
import { clock } from '../../shared/clock.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import type { ManifestCommitter } from './manifest-committer.ts'

/** The parts of a ShardStorage that know what the bucket has. */
interface Uploads {
  readonly committer: ManifestCommitter
  readonly tail: { readonly recoveryPointMs: number; hasShipped(to: number): boolean } | undefined
}

/**
 * @param led undefined while the tenure takes no writes, as in a hand-over
 * @param coveredAt the bucket has all writes from before this time (ClusterView.coveredAt())
 */
export function recoveryPointMs(
  shard: LocalShard,
  led: Uploads | undefined,
  coveredAt: number,
): number {
  if (led === undefined) return shard.visibleSequence === 0 ? 0 : ageMs(coveredAt)
  const { tail, committer } = led
  const { announcedSequence, tenure } = committer
  const isStored = (sequence: number): boolean =>
    tail?.hasShipped(sequence) ?? sequence <= announcedSequence
  if (!isStored(tenure.sequenceBefore)) return ageMs(coveredAt)
  if (isStored(shard.visibleSequence)) return 0
  return tail?.recoveryPointMs ?? ageMs(unflushedSince(shard, announcedSequence))
}

/** When the oldest row after the announced manifest reached this node; now if there is none. */
export function unflushedSince(
  { manifest, memtables }: Pick<LocalShard, 'manifest' | 'memtables'>,
  announced: number,
): number {
  const flushedSince =
    announced < (manifest?.lastSequence ?? 0) ? memtables.flushedSince : undefined
  return flushedSince ?? memtables.unflushedSince ?? clock.monotonicMs()
}

/** At least 1: a write of this very millisecond is not in the bucket either. */
export function ageMs(since: number): number {
  return Math.max(1, Math.round(clock.monotonicMs() - since))
}
