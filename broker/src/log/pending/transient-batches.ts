/**
 * Tells the metastore which pending rows are settled, so that its flushes and tails leave them out.
 *
 * Invariants
 *  1. A range has only batches whose extent is committed. That write has deleted their rows.
 *  2. A restore of the newest state finds such a batch without its row, as it finds a batch of an
 *     ordinary topic: the bucket had the object and its id before the commit (committer.ts).
 *  3. A range has only batches that were taken after the row of the run that has settled them. So
 *     an earlier state that lacks a batch names its object (restore/omitted-batches.ts).
 *  4. The row `end` is in no range, so the restore still leaves its gap.
 */
import type { DeletedRecords, TransientRecords } from 'waymark'
import type { PartitionState } from '../state/partition-state.ts'
import { keysBetween, PENDING_ROWS } from './pending-rows.ts'
import type { Unsettled } from './unsettled.ts'

/** For fewer unsettled bytes, a flush does not wait. */
const WAITED_BYTES_MIN = 256 * 1024

export class TransientBatches implements TransientRecords {
  readonly kind: string = PENDING_ROWS
  readonly #unsettled: Unsettled
  readonly #hurry: () => void
  /** By shard: the log-acknowledged partitions, and the offset at which each one's range begins. */
  readonly #states = new Map<number, Map<PartitionState, number>>()

  /** @param hurry someone waits for all unsettled batches */
  constructor(unsettled: Unsettled, hurry: () => void) {
    this.#unsettled = unsettled
    this.#hurry = hurry
  }

  /** The partition's run has committed an extent, and so its row: later batches may be left out. */
  add(state: PartitionState): void {
    const { shard } = state.handle
    const states = this.#states.get(shard) ?? new Map<PartitionState, number>()
    if (!states.has(state)) this.#states.set(shard, states.set(state, state.end))
  }

  delete(state: PartitionState): void {
    this.#states.get(state.handle.shard)?.delete(state)
  }

  deletedIn(shard: number): DeletedRecords[] {
    return [...(this.#states.get(shard) ?? [])]
      .filter(([{ settled }, from]) => from < settled)
      .map(([{ handle, settled }, from]) => ({
        topicPartition: handle,
        ...keysBetween(from, settled),
      }))
  }

  whenDeleted(shard: number): Promise<void> | undefined {
    const isWorthIt = this.#unsettled.sizeBytes >= WAITED_BYTES_MIN && this.#states.get(shard)?.size
    return isWorthIt ? this.#unsettled.whenGone(this.#hurry) : undefined
  }
}
