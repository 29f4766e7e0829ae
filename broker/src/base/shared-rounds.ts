/**
 * Lets requests share a round: a read that asks other brokers, and so sees every write that was
 * acknowledged before it began. A connection serves its requests one at a time, so pipelined ones
 * would otherwise make one round trip after another.
 *
 * Invariants
 *  1. A round counts only for requests that had arrived when it began. A counter orders arrivals
 *     and rounds, so no clock is trusted.
 *  2. A round that fails rejects those who wait for it. The next caller begins a new one.
 */

/** In this process. A round's number is this count, with the round itself. */
let roundsBegun = 0

/** Take it when a request's last byte is there. A later mark is safe too, but shares less. */
export function arrivalMark(): number {
  return roundsBegun
}

interface Rounds {
  /** The greatest number of a round that has succeeded. */
  succeeded: number
  newest: { readonly number: number; readonly done: Promise<void> } | undefined
}

export class SharedRounds {
  readonly #run: (key: number) => Promise<void>
  readonly #byKey = new Map<number, Rounds>()

  /** @param run makes a round. Only callers with the same key share it */
  constructor(run: (key: number) => Promise<void>) {
    this.#run = run
  }

  /** Resolves when a round has succeeded that began after the arrival; by default, after now. */
  async after(key: number, arrival: number = arrivalMark()): Promise<void> {
    const rounds = this.#byKey.get(key) ?? { succeeded: 0, newest: undefined }
    this.#byKey.set(key, rounds)
    if (rounds.succeeded > arrival) return
    if (rounds.newest === undefined || rounds.newest.number <= arrival) {
      rounds.newest = { number: ++roundsBegun, done: this.#run(key) }
    }
    const round = rounds.newest
    try {
      await round.done
      rounds.succeeded = Math.max(rounds.succeeded, round.number)
    } finally {
      if (rounds.newest === round) rounds.newest = undefined
    }
  }
}
