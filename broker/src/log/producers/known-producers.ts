/**
 * Limits the states of idempotent producers that all partitions of a broker keep together. An idle
 * state can be forgotten at any time, because its row has all that it knows.
 */

/** About the memory of one state with its last batches. */
const STATE_BYTES = 1024
/** When the limit is reached, this share of it is freed at once, so that it is seldom needed. */
const FREED_SHARE = 1 / 4
/** makeRoom() cannot pause, so it visits no further partition after so many states. */
export const VISITED_MAX = 2048

/** A partition. It calls KnownProducers.note() whenever its number of states has changed. */
export interface ProducerKeeper {
  forgetIdleProducers(): void
}

export class KnownProducers {
  readonly bytesMax: number
  readonly #statesMax: number
  /** The number of states of each partition. The one with the latest change comes last. */
  readonly #counts = new Map<ProducerKeeper, number>()
  #states = 0
  /** The count of states at which to forget: above the limit while so many have open batches. */
  #forgetAt: number

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
    this.#statesMax = bytesMax / STATE_BYTES
    this.#forgetAt = this.#statesMax
  }

  usedBytes(): number {
    return this.#states * STATE_BYTES
  }

  note(keeper: ProducerKeeper, states: number): void {
    this.#states += states - (this.#counts.get(keeper) ?? 0)
    this.#counts.delete(keeper)
    if (states > 0) this.#counts.set(keeper, states)
  }

  /** Call it before a state is added. */
  makeRoom(): void {
    if (this.#states < this.#forgetAt) return
    const goal = this.#statesMax * (1 - FREED_SHARE)
    // A visited partition goes to the end, where the loop would meet it again.
    const visitedMax = Math.min(this.#states, VISITED_MAX)
    let visited = 0
    for (const [keeper, states] of this.#counts) {
      if (this.#states <= goal || visited >= visitedMax) break
      visited += states
      keeper.forgetIdleProducers()
    }
    this.#forgetAt = Math.max(this.#statesMax, this.#states + visited * FREED_SHARE)
  }
}
