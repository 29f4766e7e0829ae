/**
 * Lent memory that a thread has returned stays mapped there until a full collection, and V8 sees no
 * reason for one (dropped-memory.ts). That costs nothing while the lender uses the same buffers
 * again. So the thread collects when the lender has taken to new ones, and else a while after a
 * task, by when the lender may have dropped them.
 */
import { clock, type Timer } from '../clock.ts'
import { askForCollection, COUNTED_BYTES_MAX } from './dropped-memory.ts'

/** A collection that is due waits for a pause of this share of the delay, but not for ever. */
const PAUSE_SHARE = 1 / 5
const DELAYS_MAX = 12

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
  /** When the first and the last task since the timer's last collection have ended. */
  #firstAtMs = 0
  #lastAtMs = 0
  #timer: Timer | undefined

  /** @param delayMs a collection is due so long after a task */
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
    this.#lastAtMs = clock.monotonicMs()
    if (this.#timer !== undefined) return
    this.#firstAtMs = this.#lastAtMs
    this.#timer = clock.setTimeout(this.#onDue, this.#delayMs).unref()
  }

  readonly #onDue = (): void => {
    const latestMs = this.#firstAtMs + DELAYS_MAX * this.#delayMs
    const pausedAtMs = this.#lastAtMs + PAUSE_SHARE * this.#delayMs
    const leftMs = Math.min(pausedAtMs, latestMs) - clock.monotonicMs()
    this.#timer = leftMs >= 1 ? clock.setTimeout(this.#onDue, leftMs).unref() : undefined
    if (this.#timer === undefined) this.#collect()
  }
}
