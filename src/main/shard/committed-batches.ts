/**
 * The committed row batches of a shard that reads on this node do not see yet, for its watchers.
 * Each node with a replica gets all batches in order, whether it leads or not.
 *
 * Invariants
 *  1. A batch is handed over when reads on this node see it, once and in order. After a rebuild the
 *     worker is given batches again, which are known by their sequences.
 *  2. If a manifest has taken the place of batches, the gap is reported when it is noticed, and
 *     again when reads see its rows.
 */
import { ByteReader } from '../../codec/bytes.ts'
import { readBatchHeader } from '../../codec/row-batch.ts'
import { Queue } from '../base/queue.ts'

interface Batch {
  readonly last: number
  /** Undefined for a gap. */
  readonly bytes: Uint8Array | undefined
}

export class CommittedBatches {
  readonly #onSeen: (batch: Uint8Array) => void
  readonly #onGap: () => void
  #unseen = new Queue<Batch>()
  /** The last sequence in them, or before them. */
  #newest = 0

  constructor(onSeen: (batch: Uint8Array) => void, onGap: () => void) {
    this.#onSeen = onSeen
    this.#onGap = onGap
  }

  /** Call it for the first watcher. @param unseen the batches behind `visibleSequence` */
  begin(visibleSequence: number, unseen: readonly Uint8Array[]): void {
    this.#newest = visibleSequence
    for (const batch of unseen) this.committed(batch)
  }

  /** Call it when the last watcher has left. */
  clear(): void {
    if (this.#unseen.length > 0) this.#unseen = new Queue()
  }

  /** The worker has a committed batch, or was given it. */
  committed(bytes: Uint8Array): void {
    const { first, last } = readBatchHeader(new ByteReader(bytes, 'row batch'))
    if (last <= this.#newest) return
    const isGap = first !== this.#newest + 1
    this.#newest = last
    if (isGap) this.#unseen.push({ last: first - 1, bytes: undefined })
    this.#unseen.push({ last, bytes })
    if (isGap) this.#onGap()
  }

  /** Reads on this node see everything up to `sequence`. */
  seen(sequence: number): void {
    for (let next = this.#unseen.peek(); next !== undefined; next = this.#unseen.peek()) {
      if (next.last > sequence) break
      this.#unseen.shift()
      if (next.bytes === undefined) this.#onGap()
      else this.#onSeen(next.bytes)
    }
    if (sequence <= this.#newest) return
    this.#newest = sequence
    this.#onGap()
  }
}
