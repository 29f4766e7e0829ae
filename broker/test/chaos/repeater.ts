/** Repeats the steps of wire clients until their workload ends. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Dice } from '../../../test/support/dice.ts'
import type { Journal } from './journal.ts'

export class Repeater {
  readonly #dice: Dice
  readonly #journal: Journal
  readonly #stopping = new AbortController()
  readonly #loops: Promise<void>[] = []

  constructor(dice: Dice, journal: Journal) {
    this.#dice = dice
    this.#journal = journal
  }

  /** A step may throw the reason of this signal. */
  get signal(): AbortSignal {
    return this.#stopping.signal
  }

  repeat(intervalMs: number, step: (dice: Dice) => Promise<unknown>): void {
    const [dice, { signal }] = [this.#dice.fork(), this]
    const loop = async (): Promise<void> => {
      while (!signal.aborted) {
        await step(dice)
        await pause(intervalMs, signal)
      }
    }
    const onError = (error: unknown): void => {
      if (error !== signal.reason) this.#journal.problem(error)
    }
    this.#loops.push(loop().catch(onError))
  }

  /** Resolves when the steps under way have ended. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await Promise.all(this.#loops)
  }
}

export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  // The signal only cuts the wait short.
  await sleep(ms, undefined, { signal }).catch(() => {})
}
