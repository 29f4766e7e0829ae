import { clock } from 'waymark/internal'

/** A budget counts as scarce for so long after somebody has waited for it. */
const SCARCE_MS = 1000

/** Limits the bytes that are held for clients, over all connections. */
export class MemoryBudget {
  readonly bytesMax: number
  #heldBytes = 0
  readonly #waiting = new Set<() => void>()
  /** By clock.monotonicMs(); undefined: it is not scarce. */
  #scarceUntil: number | undefined

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  get isFull(): boolean {
    return this.#heldBytes >= this.bytesMax
  }

  get isAwaited(): boolean {
    return this.#waiting.size > 0
  }

  /** Whether a caller had to wait for this budget a moment ago. */
  get isScarce(): boolean {
    if (this.#scarceUntil !== undefined && clock.monotonicMs() > this.#scarceUntil) {
      this.#scarceUntil = undefined
    }
    return this.#scarceUntil !== undefined
  }

  get freeBytes(): number {
    return Math.max(0, this.bytesMax - this.#heldBytes)
  }

  take(bytes: number): void {
    this.#heldBytes += bytes
  }

  give(bytes: number): void {
    this.#heldBytes -= bytes
    for (const goOn of this.#waiting) {
      if (this.isFull) return
      this.#waiting.delete(goOn)
      this.#scarceUntil = clock.monotonicMs() + SCARCE_MS
      goOn()
    }
  }

  /** Calls `goOn` once, when there is room again. Who has waited longest comes first. */
  whenFree(goOn: () => void): void {
    this.#waiting.add(goOn)
  }

  /** As whenFree(). Another caller may have taken the room when it resolves. */
  freed(): Promise<void> {
    return new Promise(resolve => this.whenFree(resolve))
  }

  /** Takes back a function that was given to whenFree(). */
  forget(goOn: () => void): void {
    this.#waiting.delete(goOn)
  }
}
