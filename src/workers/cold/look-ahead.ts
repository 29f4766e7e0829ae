/**
 * Held writes fetch what they will need while they wait for their turn, so that a series of cold
 * writes costs the round trips of one. A trial run finds the misses, and changes nothing.
 *
 * Invariants
 *  1. A trial meets a state without the earlier held writes, so its misses are guesses. A write
 *     never waits for a guess when its turn has come, and never fails because a guess has.
 *  2. At most GUESSING_MAX writes have guesses, and none begins while half of the budget is spent.
 */
import type { Carried } from '../../shared/tables/carried.ts'
import type { ColdRead } from '../../shared/tables/cold-read.ts'
import type { Fetches, Waiter } from './fetches.ts'

const GUESSING_MAX = 256

interface HeldWrite<R> {
  readonly shard: number
  waiter: Waiter<R> | undefined
}

/** @returns what the write would miss if it ran now */
export type Trial<R> = (write: R, carried: Carried | undefined) => readonly ColdRead[]

export class LookAhead<R extends HeldWrite<R>> {
  readonly #fetches: Fetches<R>
  readonly #trial: Trial<R>
  /** Held writes without a trial so far, in their order. */
  readonly #untried = new Set<R>()
  readonly #guessing = new Set<R>()

  constructor(fetches: Fetches<R>, trial: Trial<R>) {
    this.#fetches = fetches
    this.#trial = trial
  }

  /** A write is held back. Then call goOn(). */
  add(write: R): void {
    this.#untried.add(write)
  }

  /** The write's turn has come: it keeps the parts that it has, and waits for no others. */
  remove(write: R): void {
    this.#untried.delete(write)
    if (this.#guessing.delete(write)) this.#fetches.stopWaiting(write.waiter as Waiter<R>)
  }

  /** A request's fetches have ended. @returns whether it is a held write, which stays held */
  onFetched({ request, failure }: Waiter<R>): boolean {
    if (!this.#guessing.has(request)) return false
    if (failure === undefined) this.#guess(request)
    else this.#fetches.stopWaiting(request.waiter as Waiter<R>)
    return true
  }

  /** Tries the next writes, as far as there is room. */
  goOn(): void {
    for (const next of this.#untried) {
      if (this.#guessing.size >= GUESSING_MAX || !this.#fetches.hasRoom) return
      this.#untried.delete(next)
      this.#guess(next)
    }
  }

  #guess(write: R): void {
    const misses = this.#trial(write, write.waiter?.carried)
    if (misses.length === 0) return
    this.#guessing.add(write)
    write.waiter ??= this.#fetches.waiterOf(write, 'write')
    this.#fetches.want(write.waiter, write.shard, misses)
  }
}
