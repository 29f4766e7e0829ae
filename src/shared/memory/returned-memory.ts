/**
 * Lent memory that a thread has returned stays mapped there until a full collection, and V8 sees no
 * reason for one (dropped-memory.ts). That costs nothing while the lender uses the same buffers
 * again. So the thread collects when the lender has taken to new ones, and else a while after a
 * task, by when the lender may have dropped them.
 */
import { clock, type Timer } from '../clock.ts'
import { askForCollection, COUNTED_BYTES_MAX } from './dropped-memory.ts'

/** The lender's side. Each task with lent memory carries `everLentBytes`. */
export class LoanCounter {
  /** The bytes of all different buffers so far. */
  everLentBytes = 0
  readonly #everLent = new WeakSet<ArrayBufferLike>()

  count(memory: ArrayBufferLike): void {
    if (this.#everLent.has(memory)) return
    this.#everLent.add(memory)
    this.everLentBytes += memory.byteLength
  }
}

/** The borrower's side. */
export class ReturnedMemory {
  readonly #delayMs: number
  readonly #collect: () => void
  /** `everLentBytes` at the last collection. */
  #collectedAt = 0
  #timer: Timer | undefined

  /** @param delayMs a collection follows each task within this time */
  constructor(delayMs: number, collect: () => void = askForCollection) {
    this.#delayMs = delayMs
    this.#collect = collect
  }

  /** A task with lent memory has ended. */
  note(everLentBytes: number): void {
    if (everLentBytes - this.#collectedAt >= COUNTED_BYTES_MAX) {
      this.#collectedAt = everLentBytes
      this.#collect()
    }
    this.#timer ??= clock.setTimeout(this.#onDue, this.#delayMs).unref()
  }

  readonly #onDue = (): void => {
    this.#timer = undefined
    this.#collect()
  }
}
