/**
 * Brings the committed batches of a log-acknowledged partition to the bucket. Their offsets are
 * final, so after a failed run it gives the same batches to the next one, and no client notices.
 *
 * Invariants
 *  1. One write adds an extent, writes its producers' rows and deletes the rows of its batches.
 *  2. No run gets an offset twice: an attempt ends only with its run, or with its topic.
 */
import { ERROR, type KafkaError } from '../../protocol/errors.ts'
import type { RecordBatch } from '../../protocol/record-batch.ts'
import { orNothing } from '../read/time-search.ts'
import { TERM_ROOM } from '../upload/commit-room.ts'
import type { BatchWriter, ExtentOwner } from '../upload/extent-owner.ts'
import { batchRoomOf, batchRows, PENDING_ROWS } from './pending-rows.ts'

interface SettlerParts extends Pick<ExtentOwner, 'handle' | 'rowsWith' | 'roomFor'> {
  /** The shard's run, a new one if the last has failed. @throws KafkaError in another term */
  run(): BatchWriter
  /** Resolves when it is time for the next attempt. */
  pause(): Promise<void>
  /** An extent has these batches, which are the oldest ones. */
  onSettled(batches: readonly RecordBatch[]): void
  /** This broker cannot go on with the partition. */
  onFailure(cause: unknown): void
}

/** The partition within one run. */
interface Attempt extends ExtentOwner {
  readonly run: BatchWriter
  dropped: KafkaError | undefined
}

export class Settler {
  /** In the order of their offsets. */
  readonly batches: RecordBatch[] = []
  readonly #parts: SettlerParts
  #attempt: Attempt | undefined
  #hasEnded = false

  constructor(parts: SettlerParts) {
    this.#parts = parts
  }

  add(batch: RecordBatch): void {
    if (this.#hasEnded) return
    if (this.batches.push(batch) === 1) this.#begin()
    else if (this.#attempt !== undefined) hand(this.#attempt, batch)
  }

  #begin(): void {
    const { handle, rowsWith, roomFor } = this.#parts
    try {
      const attempt: Attempt = {
        run: this.#parts.run(),
        handle,
        dropped: undefined,
        rowsWith: batches => [
          ...rowsWith(batches),
          { topicPartition: handle, kind: PENDING_ROWS, operations: batchRows('delete', batches) },
        ],
        // Batches that earlier leaders have left may each have another leader epoch.
        roomFor: (batch, beginsExtent) =>
          roomFor(batch, beginsExtent) + batchRoomOf('delete', batch) + TERM_ROOM,
        onCommitted: ({ length }) => this.#settle(length),
        drop: error => {
          if (attempt.dropped !== undefined) return
          attempt.dropped = error
          this.#tryAgain().catch(this.#parts.onFailure)
        },
      }
      this.#attempt = attempt
      for (const batch of this.batches) hand(attempt, batch)
    } catch (error) {
      this.#parts.onFailure(error)
    }
  }

  #settle(count: number): void {
    if (count > 0) this.#parts.onSettled(this.batches.splice(0, count))
  }

  async #tryAgain(): Promise<void> {
    await this.#parts.pause()
    if (this.#hasEnded) return
    // A commit that has failed may have been applied.
    const nextOffset = (await orNothing(this.#parts.handle.getOffsets()))?.nextOffset ?? 0
    if (this.#hasEnded) return
    const count = this.batches.filter(({ lastOffset }) => lastOffset < nextOffset).length
    this.#settle(count)
    if (this.batches.length === 0) return
    const { baseOffset } = this.batches[0]
    if (baseOffset === nextOffset) this.#begin()
    else throw new Error(`the extents of the partition end at ${nextOffset}, not at ${baseOffset}`)
  }

  /** The batches that are left stay in their rows, for the partition's next state. */
  end(error: KafkaError): void {
    this.#hasEnded = true
    const attempt = this.#attempt
    const isUnderWay = this.batches.splice(0).length > 0
    if (attempt === undefined || attempt.dropped !== undefined) return
    attempt.dropped = error
    if (isUnderWay && error.code !== ERROR.UNKNOWN_TOPIC_OR_PARTITION) attempt.run.fail(error)
  }
}

function hand(attempt: Attempt, batch: RecordBatch): void {
  const { run } = attempt
  if (run.dropped !== undefined) attempt.drop(run.dropped)
  // A run that refuses a batch also drops its attempt, which tells the failure.
  if (attempt.dropped === undefined) run.write(attempt, batch).catch(() => {})
}
