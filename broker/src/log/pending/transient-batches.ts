/**
 * Tells the metastore which pending rows are settled, so that its flushes and tails leave them out.
 *
 * Invariants
 *  1. A range has only batches whose extent is committed. That write has deleted their rows.
 *  2. A restore of the newest state finds such a batch without its row, as it finds a batch of an
 *     ordinary topic: the bucket had the object and its id before the commit (shard-log.ts).
 *     An earlier state finds it by its row `run` too (restore/omitted-batches.ts).
 *  3. The row `end` is in no range, so the restore still leaves its gap.
 */
import type { DeletedRecords, TransientRecords } from 'waymark'
import type { PartitionState } from '../state/partition-state.ts'
import { keysBelow, PENDING_ROWS } from './pending-rows.ts'
import type { Unsettled } from './unsettled.ts'

/** For fewer unsettled bytes, a flush does not wait. */
const WAITED_BYTES_MIN = 256 * 1024

export class TransientBatches implements TransientRecords {
  readonly kind: string = PENDING_ROWS
  readonly #unsettled: Unsettled
  readonly #hurry: () => void
  /** The log-acknowledged partitions, by shard. */
  readonly #states = new Map<number, Set<PartitionState>>()

  /** @param hurry someone waits for all unsettled batches */
  constructor(unsettled: Unsettled, hurry: () => void) {
    this.#unsettled = unsettled
    this.#hurry = hurry
  }

  add(state: PartitionState): void {
    const { shard } = state.handle
    this.#states.set(shard, (this.#states.get(shard) ?? new Set()).add(state))
  }

  delete(state: PartitionState): void {
    this.#states.get(state.handle.shard)?.delete(state)
  }

  deletedIn(shard: number): DeletedRecords[] {
    const states = [...(this.#states.get(shard) ?? [])]
    return states.map(({ handle, settled }) => ({ topicPartition: handle, ...keysBelow(settled) }))
  }

  whenDeleted(shard: number): Promise<void> | undefined {
    const isWorthIt = this.#unsettled.sizeBytes >= WAITED_BYTES_MIN && this.#states.get(shard)?.size
    return isWorthIt ? this.#unsettled.whenGone(this.#hurry) : undefined
  }
}
