/** The time limit of an attempt to connect. The name lookup has a separate limit. */
import net, { type LookupFunction } from 'node:net'
import { clock } from '../clock.ts'
import { LookupError, lookUp } from './name-lookup.ts'

/** Enough for a dead name server and five search domains, at 5 s for each query. */
export const LOOKUP_MS = 35_000
/**
 * If a name has several addresses, each but the last gets this share of the limit. Node would drop
 * each after 250 ms, and so never reach a distant host whose last address has no route.
 */
const ADDRESS_SHARE = 1 / 5

/** Starts a timer. @returns a function that cancels it */
type After = (delayMs: number, run: () => void) => () => void

export interface DialOptions {
  readonly lookup: LookupFunction
  readonly autoSelectFamilyAttemptTimeout: number
}

const afterRealTime: After = (delayMs, run) => {
  const timer = clock.setTimeout(run, delayMs).unref()
  return () => clock.clear(timer)
}

export class ConnectTimer {
  readonly #limitMs: number
  readonly #onTimeout: (slowLookup?: LookupError) => void
  readonly #after: After
  /** Undefined once the timer has fired or is stopped. */
  #cancel: (() => void) | undefined = () => {}

  /** Starts at once. @param onTimeout gets an error if the lookup is the cause */
  constructor(
    limitMs: number,
    onTimeout: (slowLookup?: LookupError) => void,
    after: After = afterRealTime,
  ) {
    this.#limitMs = limitMs
    this.#onTimeout = onTimeout
    this.#after = after
    this.#restart(limitMs)
  }

  /** The options for the attempt's socket. @param inner the lookup of an enclosing timer */
  dialOptions(inner: LookupFunction = lookUp): DialOptions {
    const lookup: LookupFunction = (host, options, done) => {
      this.#restart(LOOKUP_MS, host)
      inner(host, options, (...result) => {
        this.#restart(this.#limitMs)
        done(...result)
      })
    }
    const leastMs = net.getDefaultAutoSelectFamilyAttemptTimeout?.() ?? 0
    const addressMs = Math.max(leastMs, Math.ceil(this.#limitMs * ADDRESS_SHARE))
    return { lookup, autoSelectFamilyAttemptTimeout: addressMs }
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
  }

  /** @param host the name that is being looked up, if any */
  #restart(delayMs: number, host?: string): void {
    if (this.#cancel === undefined) return
    this.#cancel()
    this.#cancel = this.#after(delayMs, () => {
      this.stop()
      if (host === undefined) this.#onTimeout()
      else this.#onTimeout(new LookupError(host, `has taken over ${delayMs} ms`, 'EAI_AGAIN'))
    })
  }
}
