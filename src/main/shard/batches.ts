/**
 * The row batches that the worker has or is about to have, and their entries in the log: those that
 * this node has proposed, and committed ones of other nodes that it gave to the worker.
 */
import { Queue } from '../base/queue.ts'

interface Batch {
  readonly index: number
  readonly sequence: number
}

export class ShardBatches {
  /** Proposed and not known to be committed, oldest first. */
  readonly #own = new Queue<Batch>()
  /** Given to the worker and not known to be in a frozen memtable, oldest first. */
  readonly #given = new Queue<Batch>()
  #lastOwn: Batch | undefined
  /** The last entry that this node has proposed: the worker has its rows, committed or not. */
  proposedIndex = 0

  get hasUncommitted(): boolean {
    return this.#own.length > 0
  }

  /** Whether a batch that this node has proposed, up to this entry, is not acknowledged yet. */
  hasOwnUpTo(index: number): boolean {
    const oldest = this.#own.peek()
    return oldest !== undefined && oldest.index <= index
  }

  /** Whether the worker was given batches that are in no frozen memtable. */
  get hasGiven(): boolean {
    return this.#given.length > 0
  }

  proposed(index: number, sequence: number): void {
    this.#lastOwn = { index, sequence }
    this.#own.push(this.#lastOwn)
    this.proposedIndex = index
  }

  /**
   * Takes out the batches that this node has proposed up to `index`: they are committed.
   * @returns the sequence of the newest one; 0 when there is none
   */
  takeCommitted(index: number): number {
    let sequence = 0
    for (let next = this.#own.peek(); next !== undefined; next = this.#own.peek()) {
      if (next.index > index) break
      this.#own.shift()
      sequence = next.sequence
    }
    return sequence
  }

  gave(index: number, sequence: number): void {
    this.#given.push({ index, sequence })
  }

  /**
   * The entry of the batch that ends a memtable. Forgets all that were given before it.
   * @returns undefined for a batch that this node has proposed, unless it is the last one
   */
  indexOf(sequence: number): number | undefined {
    for (let next = this.#given.peek(); next !== undefined; next = this.#given.peek()) {
      if (next.sequence > sequence) break
      this.#given.shift()
      if (next.sequence === sequence) return next.index
    }
    return this.#lastOwn?.sequence === sequence ? this.#lastOwn.index : undefined
  }
}
