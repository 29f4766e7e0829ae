/**
 * Counts what the clients of one quota have used, and tells how long they have to wait.
 *
 * The wait is Kafka's: (rate - quota) / quota * window, where the window is the time since the
 * clients began, and at least 10 s. So they may take 10 s of their quota at once. Kafka then
 * forgets old samples, and so allows the next burst. A meter begins anew only after its clients
 * have stayed below their quota, so a busy client gets an even rate.
 */

/** Kafka's default: ten whole samples of a second. */
const WINDOW_MS = 10_000
/** Clients may catch up on so much unused time. With more, the meter begins anew. */
const UNUSED_MS_MAX = 3000

export class Meter {
  /** The use beyond the quota. Not a time, so that a raised quota pays it off sooner. */
  #excess = Number.NEGATIVE_INFINITY
  #updatedAt = 0
  #windowEndsAt = 0
  readonly #carriedMsMax: number

  /** @param carriedMsMax older excess that would take longer to pay off is forgiven */
  constructor(carriedMsMax: number) {
    this.#carriedMsMax = carriedMsMax
  }

  /**
   * @param perMs the quota @param now by clock.monotonicMs()
   * @returns the milliseconds to wait; below 0: so many of the quota are free
   */
  add(amount: number, perMs: number, now: number): number {
    const left = this.#excess - (now - this.#updatedAt) * perMs
    const isRested = left < -UNUSED_MS_MAX * perMs
    if (isRested) this.#windowEndsAt = now + WINDOW_MS
    const advanceMs = Math.max(0, this.#windowEndsAt - now)
    const carried = isRested ? 0 : Math.min(left, (advanceMs + this.#carriedMsMax) * perMs)
    this.#excess = carried + amount
    this.#updatedAt = now
    return this.#excess / perMs - advanceMs
  }
}
