/**
 * Lets the event loop turn while a caller awaits call after call. An answer from memory resolves in
 * a microtask, so such a loop would keep commits, timers and Raft's heartbeats from ever running.
 *
 * Only answers wait: each call still takes effect when it is made. All of them wait once the turn
 * is overdue, because the loops of other callers would go on otherwise.
 */
import { clock, nextTurn } from '../../shared/clock.ts'

/** How long calls may follow each other without a turn. At 1 ms, turns cost a loop a twentieth. */
const TURN_MS = 4
/** The clock is read when calls of this weight were made: 64 lookups, or 4 other calls. */
const WEIGHT_A_LOOK = 64
const LOOKUP_WEIGHT = 1
const CALL_WEIGHT = 16

export class SharedThread {
  #weight = 0
  /** Resolves in the next turn; undefined when that has come. */
  #turn: Promise<void> | undefined
  #dueMs = 0
  #isOverdue = false

  /** Settles as `answer` does, but not before the next turn if that is overdue. */
  share<T>(answer: Promise<T>): Promise<T> {
    return this.isOverdue(CALL_WEIGHT) ? this.afterTurn(answer) : answer
  }

  /** Counts a call. If true, its answer has to pass afterTurn(). */
  isOverdue(weight: number = LOOKUP_WEIGHT): boolean {
    this.#weight += weight
    if (this.#weight < WEIGHT_A_LOOK) return false
    this.#look()
    return this.#isOverdue
  }

  #look(): void {
    if (this.#isOverdue) return
    if (this.#turn === undefined) {
      this.#dueMs = clock.monotonicMs() + TURN_MS
      this.#turn = nextTurn().then(() => {
        this.#turn = undefined
        this.#isOverdue = false
      })
    } else this.#isOverdue = clock.monotonicMs() >= this.#dueMs
    if (!this.#isOverdue) this.#weight = 0
  }

  /** As afterTurn(), for an answer that is there. */
  later<T>(answer: T): Promise<T> {
    return this.afterTurn(Promise.resolve(answer))
  }

  afterTurn<T>(answer: Promise<T>): Promise<T> {
    const turn = this.#turn
    // An answer that comes in a later turn has nothing to wait for.
    return answer.then(
      value => (turn !== undefined && turn === this.#turn ? turn.then(() => value) : value),
      async error => {
        await turn
        throw error
      },
    )
  }
}
