/**
 * Spreads the batches that go on together over several steps of the main thread (base/turns.ts).
 * One commit, failure or free room may wake tens of thousands. Their work follows in microtasks,
 * so the time cannot tell when to stop: they are counted instead.
 */
import { clock } from 'waymark/internal'
import { TURNS } from '../../base/turns.ts'
import type { KafkaError } from '../../protocol/errors.ts'

/** The most cost of one step. The unit is the answer to one batch. */
export const WAKING_MAX = 1024
/** Less than this is carried into the next turn, so that most turns need no reset. */
const RESET_COST = 128

interface Step {
  cost: number
  readonly begun: Promise<void>
}

class Waking {
  /** The cost of the present step. */
  #cost = 0
  /** The last of the steps that have not begun. */
  #last: Step | undefined

  /** @returns undefined: go on now. Callers may overtake each other */
  pass(cost: number): Promise<void> | undefined {
    if (this.#cost + cost <= WAKING_MAX) {
      this.#add(cost)
      return undefined
    }
    if (this.#last === undefined || this.#last.cost + cost > WAKING_MAX)
      this.#last = this.#newStep()
    this.#last.cost += cost
    return this.#last.begun
  }

  #newStep(): Step {
    const begin = (): void => {
      if (this.#last === step) this.#last = undefined
      this.#cost = 0
      this.#add(step.cost)
    }
    const step: Step = { cost: 0, begun: TURNS.later().then(begin) }
    return step
  }

  #add(cost: number): void {
    const resets = Math.floor(this.#cost / RESET_COST)
    this.#cost += cost
    if (this.#cost >= (resets + 1) * RESET_COST) clock.setImmediate(this.#reset)
  }

  readonly #reset = (): void => {
    this.#cost = 0
  }
}

/** All brokers of a process have one main thread. */
export const WAKING: Waking = new Waking()

/** The fate of up to WAKING_MAX batches. The first decision counts, and they hear it in a step. */
export class Outcome {
  batchCount = 0
  #isDecided = false
  #resolve!: () => void
  #reject!: (error: KafkaError) => void
  readonly promise: Promise<void> = new Promise((resolve, reject) => {
    this.#resolve = resolve
    this.#reject = reject
  })

  /** @returns a promise if the batches hear of it later, which resolves then */
  commit(): Promise<void> | undefined {
    return this.#decide(this.#resolve)
  }

  refuse(error: KafkaError): void {
    void this.#decide(() => this.#reject(error))
  }

  #decide(tell: () => void): Promise<void> | undefined {
    if (this.#isDecided) return undefined
    this.#isDecided = true
    const pause = WAKING.pass(this.batchCount)
    if (pause === undefined) tell()
    return pause?.then(tell)
  }
}
