/** The newest log entry of a shard that has taken effect, and those who wait for one. */

interface Waiter {
  readonly index: number
  readonly caller: object | undefined
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

export class Progress {
  #waiters: Waiter[] = []
  #failure: Error | undefined
  index = 0

  get isAwaited(): boolean {
    return this.#waiters.length > 0
  }

  /**
   * Resolves when the entry at `index` has taken effect.
   * @param caller names this wait for forget() and dismiss()
   */
  reached(index: number, caller?: object): Promise<void> {
    if (index <= this.index) return Promise.resolve()
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    return new Promise((resolve, reject) => this.#waiters.push({ index, caller, resolve, reject }))
  }

  /** The caller has given up: its wait never ends, and takes no more memory. */
  forget(caller: object): void {
    this.#waiters = this.#waiters.filter(waiter => waiter.caller !== caller)
  }

  /** No more entries will come for now: rejects the waits that have a `caller`. */
  dismiss(reason: Error): void {
    const dismissed = this.#waiters.filter(({ caller }) => caller !== undefined)
    this.#waiters = this.#waiters.filter(({ caller }) => caller === undefined)
    for (const { reject } of dismissed) reject(reason)
  }

  advance(index: number): void {
    if (index <= this.index) return
    this.index = index
    if (this.#waiters.length === 0) return
    const due = this.#waiters.filter(waiter => waiter.index <= index)
    this.#waiters = this.#waiters.filter(waiter => waiter.index > index)
    for (const { resolve } of due) resolve()
  }

  /** Rejects those who wait now or later. */
  fail(reason: Error): void {
    this.#failure ??= reason
    for (const { reject } of this.#waiters.splice(0)) reject(reason)
  }
}
