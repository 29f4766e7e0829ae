/** Callers that think between their calls. While they are paused, they cause no events. */
import type { Dice } from '../../support/dice.ts'
import type { EventQueue } from './event-queue.ts'

export class Callers {
  readonly #queue: EventQueue
  readonly #dice: Dice
  readonly #thinkMsMax: number
  readonly #parked: (() => void)[] = []
  #isActive = false

  constructor({ queue, dice }: { queue: EventQueue; dice: Dice }, thinkMsMax: number) {
    this.#queue = queue
    this.#dice = dice
    this.#thinkMsMax = thinkMsMax
  }

  goOn(): void {
    this.#isActive = true
    // The lesser of two draws is distributed like the rest of a thought that has already begun.
    for (const call of this.#parked.splice(0)) {
      this.#after(Math.min(this.#thinkMs(), this.#thinkMs()), call)
    }
  }

  /** No new call begins. Those in flight continue. */
  pause(): void {
    this.#isActive = false
  }

  /** One caller thinks for a random time, and then makes this call. */
  protected afterThinking(call: () => void): void {
    this.#after(this.#thinkMs(), call)
  }

  #thinkMs(): number {
    return this.#dice.between(0, this.#thinkMsMax)
  }

  #after(delayMs: number, call: () => void): void {
    this.#queue.after(delayMs, () => {
      if (this.#isActive) call()
      else this.#parked.push(call)
    })
  }
}
