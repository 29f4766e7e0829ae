/**
 * The batches of a partition that wait for their offsets. Each waits for the one before it, so only
 * the first is woken, and the line can pause between any two.
 */
import type { RecordBatch } from '../../protocol/record-batch.ts'

export class BatchLine {
  /** In their order. */
  readonly batches: Set<RecordBatch> = new Set()
  /** Resolves when the last batch has left; undefined: none waits. */
  lastLeft: Promise<void> | undefined

  /** @returns the function by which the batch leaves, when it is the first */
  join(batch: RecordBatch): () => void {
    let wake: () => void
    const left = new Promise<void>(resolve => {
      wake = resolve
    })
    this.lastLeft = left
    this.batches.add(batch)
    return () => {
      this.batches.delete(batch)
      if (this.lastLeft === left) this.lastLeft = undefined
      wake()
    }
  }
}
