/**
 * Lent memory that this thread has returned stays mapped here until a full collection, and V8 sees
 * no reason for one (dropped-memory.ts). That costs nothing while the lender uses the same buffers
 * again. So the thread collects only when the lender has taken to new ones, and when it falls idle.
 */
import { clock, type Timer } from '../clock.ts'
import { askForCollection, COUNTED_BYTES_MAX } from '../threads/dropped-memory.ts'

const IDLE_MS = 5000

export class ReturnedMemory {
  readonly #collect: () => void
  /** `everLentBytes` at the last collection. */
  #collectedAt = 0
  #idleTimer: Timer | undefined

  constructor(collect: () => void = askForCollection) {
    this.#collect = collect
  }

  /** A task with lent memory has ended. */
  note(everLentBytes: number): void {
    if (everLentBytes - this.#collectedAt >= COUNTED_BYTES_MAX) {
      this.#collectedAt = everLentBytes
      this.#collect()
    }
    clock.clear(this.#idleTimer)
    this.#idleTimer = clock.setTimeout(this.#collect, IDLE_MS).unref()
  }
}
