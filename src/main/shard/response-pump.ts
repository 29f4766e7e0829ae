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
/**
 * A call that follows the last response so soon is polled for. Its caller probably makes one call
 * after the other, and would spend a tenth of its time or more on main's waking up.
 */
const FOLLOWS_SOON_MS = 0.6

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
  #respondedMs = Number.NEGATIVE_INFINITY
  /** Whether a ring leads to a look, and whether the next turn has one. Both may be true. */
  #isListening = false
  #isLookDue = false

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

  /** A worker that had no call of this thread has got one. */
  expectResponse(): void {
    if (this.#unpolledSleeps > 0 || clock.monotonicMs() - this.#respondedMs > FOLLOWS_SOON_MS)
      return
    this.#lookInNextTurn()
  }

  #pump(): void {
    // Later answers are for calls that were rejected at the end.
    if (!this.#isPumping) return
    const seen = this.#doorbell.count()
    const count = this.#responses.handleResponses()
    if (!this.#isPumping) return
    this.#idleTurns = count > 0 ? 0 : this.#idleTurns + 1
    if (count > 0) this.#respondedMs = clock.monotonicMs()
    // A full drain may leave responses behind, for which the worker has rung already.
    if (count >= RECORDS_A_DRAIN || this.#shouldPoll()) this.#lookInNextTurn()
    else if (!this.#isListening) this.#listen(seen)
  }

  /** Waiting for a ring does not keep the process running; a worker that has calls does. */
  #listen(seen: number): void {
    const rung = this.#doorbell.waitAsync(seen)
    if (rung === undefined) {
      this.#lookInNextTurn()
      return
    }
    this.#isListening = true
    void rung.then(this.#onRung)
  }

  readonly #onRung = (): void => {
    this.#isListening = false
    this.#pump()
  }

  #lookInNextTurn(): void {
    if (this.#isLookDue) return
    this.#isLookDue = true
    clock.setImmediate(() => {
      this.#isLookDue = false
      this.#pump()
    })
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
