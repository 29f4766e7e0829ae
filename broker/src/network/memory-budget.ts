/** Limits the bytes that are held for clients, over all connections. */
export class MemoryBudget {
  readonly bytesMax: number
  #heldBytes = 0
  readonly #waiting = new Set<() => void>()
  /** Closes the connections that hold memory and do not move. */
  readonly #stalled = new Set<() => void>()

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
      goOn()
    }
  }

  /** Calls `goOn` once, when there is room again. Who has waited longest comes first. */
  whenFree(goOn: () => void): void {
    this.#waiting.add(goOn)
    this.#closeStalled()
  }

  /** As whenFree(). Another caller may have taken the room when it resolves. */
  freed(): Promise<void> {
    return new Promise(resolve => this.whenFree(resolve))
  }

  /** Calls `close` as soon as anybody has to wait for this budget. */
  addStalled(close: () => void): void {
    this.#stalled.add(close)
    if (this.isAwaited) this.#closeStalled()
  }

  /** Takes back a function that was given to whenFree() or addStalled(). */
  forget(callback: () => void): void {
    this.#waiting.delete(callback)
    this.#stalled.delete(callback)
  }

  #closeStalled(): void {
    for (const close of this.#stalled) close()
    this.#stalled.clear()
  }
}
