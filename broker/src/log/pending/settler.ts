/**
 * Brings the committed batches of a log-acknowledged partition to the bucket. Their offsets are
 * final, so after a failed run it gives the same batches to the next one, and no client notices.
 *
 * Invariants
 *  1. One write adds an extent, writes its producers' rows and deletes the rows of its batches.
 *  2. No run gets an offset twice: an attempt ends only with its run, or with its topic.
 */

import { hold, release } from '../../memory/buffer-pool.ts'
import { ERROR, type KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { orNothing } from '../read/time-search.ts'
import type { PartitionState } from '../state/partition-state.ts'
import { TERM_ROOM } from '../upload/commit-room.ts'
import type { ExtentOwner } from '../upload/extent-owner.ts'
import { notWritten } from '../upload/outcome.ts'
import type { ShardLog } from '../upload/shard-log.ts'
import type { PendingContext } from './context.ts'
import { batchRoomOf, batchRows, PENDING_ROWS } from './pending-rows.ts'

/** The partition within one run. */
interface Attempt extends ExtentOwner {
  readonly run: ShardLog
  dropped: KafkaError | undefined
}

export class Settler {
  readonly #state: PartitionState
  readonly #context: PendingContext
  /** The unsettled batches, in the order of their offsets. It holds their memory. */
  readonly #batches: RecordBatch[] = []
  #attempt: Attempt | undefined

  constructor(state: PartitionState, context: PendingContext) {
    this.#state = state
    this.#context = context
  }

  /** Takes the next committed batches. @throws KafkaError in another term */
  add(batches: readonly RecordBatch[]): void {
    const attempt = this.#batches.length > 0 ? this.#attempt : undefined
    for (const batch of batches) {
      hold(batch.bytes)
      this.#batches.push(batch)
    }
    hand(attempt ?? this.#begin(), batches, false)
  }

  /** Someone waits for the batches so far. */
  hurry(): void {
    if (this.#batches.length > 0) this.#attempt?.run.hurry()
  }

  #begin(): Attempt {
    const state = this.#state
    const { handle } = state
    const { transient } = this.#context.parts
    const run = this.#context.run()
    if (run !== this.#attempt?.run) transient.delete(state)
    const attempt: Attempt = {
      run,
      handle,
      dropped: undefined,
      // Batches that earlier leaders have left may each have another leader epoch.
      roomFor: (batch, beginsExtent) =>
        state.roomFor(batch, beginsExtent) + batchRoomOf('delete', batch) + TERM_ROOM,
      rowsWith: batches => [
        ...state.rowsWith(batches),
        { topicPartition: handle, kind: PENDING_ROWS, operations: batchRows('delete', batches) },
      ],
      onExtent: (batches): undefined => {
        this.#settle(batches)
        if (attempt === this.#attempt) transient.add(state)
      },
      onDropped: error => {
        if (attempt.dropped !== undefined) return
        attempt.dropped = error
        this.#tryAgain(attempt).catch(cause => this.drop(notWritten(cause)))
      },
    }
    this.#attempt = attempt
    return attempt
  }

  /** An extent has these batches, which are the oldest ones. */
  #settle(batches: readonly RecordBatch[]): void {
    this.#state.onSettled(batches)
    this.#batches.splice(0, batches.length)
    this.#context.parts.unsettled.giveBack(batches)
    for (const { bytes } of batches) release(bytes)
  }

  async #tryAgain(failed: Attempt): Promise<void> {
    await this.#context.parts.unsettled.pause()
    if (this.#attempt !== failed) return
    // A commit that has failed may have been applied.
    const nextOffset = (await orNothing(this.#state.handle.getOffsets()))?.nextOffset ?? 0
    if (this.#attempt !== failed) return
    const applied = this.#batches.filter(({ lastOffset }) => lastOffset < nextOffset)
    if (applied.length > 0) this.#settle(applied)
    if (this.#batches.length === 0) return
    const { baseOffset } = this.#batches[0]
    if (baseOffset === nextOffset) hand(this.#begin(), this.#batches, true)
    else throw new Error(`the extents of the partition end at ${nextOffset}, not at ${baseOffset}`)
  }

  /** Drops the state. The batches that are left stay in their rows, for the next one. */
  drop(error: KafkaError): void {
    const { parts } = this.#context
    const attempt = this.#attempt
    const left = this.#batches.splice(0)
    this.#attempt = undefined
    this.#state.onDropped(error)
    parts.transient.delete(this.#state)
    parts.unsettled.giveBack(left)
    if (left.length > 0) parts.onAbandoned(this.#state.handle.shard)
    if (attempt === undefined || attempt.dropped !== undefined) return
    attempt.dropped = error
    if (left.length > 0 && error.code !== ERROR.UNKNOWN_TOPIC_OR_PARTITION) attempt.run.fail(error)
  }
}

function hand(attempt: Attempt, batches: readonly RecordBatch[], isAwaited: boolean): void {
  const { run } = attempt
  if (run.dropped !== undefined) attempt.onDropped(run.dropped)
  if (attempt.dropped !== undefined) return
  // A run that refuses a batch also drops its attempt, which tries again.
  for (const batch of batches) run.write(attempt, batch, isAwaited).catch(() => {})
}
