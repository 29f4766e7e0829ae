/**
 * The reads and operations of one shard that wait until a leader can take them (leader-client.ts).
 *
 * Invariant: a call stays in the list until it begins. So a later write always finds an earlier
 * read that has not begun, and lets it go first.
 */
import { microtask } from '../../shared/clock.ts'

interface WaitingCall {
  /** The number of the last write that has to go before it. */
  readonly after: number
  readonly isRead: boolean
  /** Begins the call, or rejects it. @returns false if it has to go on waiting */
  tryToBegin(): boolean
}

export class WaitingCalls {
  /** In the order of `after`. */
  #reads: WaitingCall[] = []
  readonly #operations: WaitingCall[] = []
  #isLookPlanned = false

  get isEmpty(): boolean {
    return this.#reads.length + this.#operations.length === 0
  }

  /** Resolves with the first result of `begin` that is defined, or rejects with its error. */
  until<T>(after: number, isRead: boolean, begin: () => T | undefined): Promise<T> {
    return new Promise((resolve, reject) => {
      const tryToBegin = (): boolean => {
        try {
          const begun = begin()
          if (begun === undefined) return false
          resolve(begun)
        } catch (error) {
          reject(error)
        }
        return true
      }
      this.#add({ after, isRead, tryToBegin })
    })
  }

  #add(call: WaitingCall): void {
    const list = call.isRead ? this.#reads : this.#operations
    list.splice(list.findLastIndex(({ after }) => after <= call.after) + 1, 0, call)
  }

  /** Begins the reads that were called before the write with this number. */
  beginReadsBefore(write: number): void {
    const reads = this.#reads
    let begun = 0
    while (begun < reads.length && reads[begun].after < write && reads[begun].tryToBegin()) begun++
    if (begun > 0) reads.splice(0, begun)
  }

  /** Tries all calls in a microtask, because an operation must not begin inside a turn of Raft. */
  trySoon(): void {
    if (this.isEmpty || this.#isLookPlanned) return
    this.#isLookPlanned = true
    microtask(() => {
      this.#isLookPlanned = false
      this.#reads = this.#reads.filter(call => !call.tryToBegin())
      // An operation may make further calls as it begins.
      for (const call of this.#operations.splice(0)) if (!call.tryToBegin()) this.#add(call)
    })
  }
}
