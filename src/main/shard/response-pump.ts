/** Has the main thread handle the workers' responses whenever one of them rings its doorbell. */
import { clock } from '../../shared/clock.ts'
import type { Doorbell } from '../../shared/threads/doorbell.ts'
import { RECORDS_A_DRAIN } from '../../shared/threads/ring.ts'

/** Turns in which main looks for an answer before it sleeps: waking up takes longer than most. */
const POLLED_TURNS = 64
/**
 * After polling in vain, main sleeps at once so many times. The workers' rounds are long then, or
 * a worker waits for the core that main would poll on.
 */
const UNPOLLED_SLEEPS = 32

export interface Responses {
  /** @returns how many there were */
  handleResponses(): number
  /** Whether a call of this thread waits for a worker. */
  isAwaited(): boolean
}

export class ResponsePump {
  readonly #doorbell: Doorbell
  readonly #responses: Responses
  #isPumping = false
  #idleTurns = 0
  /** How often main still sleeps without polling. */
  #unpolledSleeps = 0

  constructor(doorbell: Doorbell, responses: Responses) {
    this.#doorbell = doorbell
    this.#responses = responses
  }

  start(): void {
    this.#isPumping = true
    this.#pump()
  }

  stop(): void {
    this.#isPumping = false
    this.#doorbell.ring()
  }

  #pump(): void {
    // Later answers are for calls that were rejected at the end.
    if (!this.#isPumping) return
    const seen = this.#doorbell.count()
    const count = this.#responses.handleResponses()
    if (!this.#isPumping) return
    this.#idleTurns = count > 0 ? 0 : this.#idleTurns + 1
    // A full drain may leave responses behind, for which the worker has rung already.
    const looksAgain = count >= RECORDS_A_DRAIN || this.#shouldPoll()
    // Waiting for a ring does not keep the process running; a worker that has calls does.
    const rung = looksAgain ? undefined : this.#doorbell.waitAsync(seen)
    if (rung === undefined) clock.setImmediate(() => this.#pump())
    else void rung.then(() => this.#pump())
  }

  #shouldPoll(): boolean {
    if (this.#unpolledSleeps > 0) this.#unpolledSleeps--
    else if (this.#responses.isAwaited()) {
      if (this.#idleTurns < POLLED_TURNS) return true
      this.#unpolledSleeps = UNPOLLED_SLEEPS
    }
    return false
  }
}
