/**
 * Gives each call a signal of its own. An AbortSignal searches its listeners whenever one is added,
 * so calls that listened to a shared signal would take quadratic time.
 */
import { inTurns, type Walk } from '../base/in-slices.ts'

/** The cost of ending a call, in items of a walk. */
const ABORT_ITEMS = 4

const FOLLOWERS = new WeakMap<AbortSignal, Followers>()

/** The calls that end with one signal. It has a listener only while there are some. */
class Followers {
  readonly #signal: AbortSignal
  readonly #calls = new Set<AbortController>()
  readonly #onAbort = (): void => void inTurns(this.#aborting())

  constructor(signal: AbortSignal) {
    this.#signal = signal
    FOLLOWERS.set(signal, this)
  }

  add(call: AbortController): void {
    if (this.#calls.add(call).size === 1) this.#signal.addEventListener('abort', this.#onAbort)
  }

  delete(call: AbortController): void {
    this.#calls.delete(call)
    if (this.#calls.size === 0) this.#signal.removeEventListener('abort', this.#onAbort)
  }

  *#aborting(): Walk {
    for (const call of this.#calls) {
      call.abort(this.#signal.reason)
      yield ABORT_ITEMS
    }
  }
}

/** Runs `work` with a signal that follows all the given ones. @throws their reason */
export async function withOwnSignal<T>(
  signals: readonly (AbortSignal | undefined)[],
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const call = new AbortController()
  const joined: Followers[] = []
  try {
    for (const signal of signals) {
      if (signal === undefined) continue
      signal.throwIfAborted()
      const followers = FOLLOWERS.get(signal) ?? new Followers(signal)
      joined.push(followers)
      followers.add(call)
    }
    return await work(call.signal)
  } finally {
    for (const followers of joined) followers.delete(call)
  }
}
