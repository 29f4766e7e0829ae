/**
 * The clocks and timers of all of Waymark and its broker. They run on real time, also when a test
 * of the host has installed fake timers, before or after this module was loaded.
 *
 * Every duration and deadline comes from monotonicMs(). The wall clock can be set back, so wallMs()
 * is only for times that are stored or shown.
 */
import { performance } from 'node:perf_hooks'
import timers from 'node:timers'
import { scheduler } from 'node:timers/promises'
import { runInNewContext } from 'node:vm'

export interface Timer {
  /** The timer no longer keeps the process running. */
  unref(): this
}

interface Timers {
  setTimeout(run: () => void, delayMs: number): Timer
  setInterval(run: () => void, delayMs: number): Timer
  /** Cancels a timer of either kind. */
  clear(timer: Timer | undefined): void
  setImmediate(run: () => void): void
}

export interface Clock extends Timers {
  /** Milliseconds since an arbitrary moment. */
  monotonicMs(): number
  /** Milliseconds since 1970. */
  wallMs(): number
}

/** Fake timers replace an object's methods, but not those of its class, if it has one. */
function unfaked<T extends object>(object: T, method: keyof T): T {
  const inherited = Object.getPrototypeOf(object)
  return method in inherited ? inherited : object
}

const SCHEDULER = unfaked(scheduler, 'wait')

/** A timer on Node's scheduler. Slower than a plain one: only for when those were faked at load. */
class SchedulerTimer implements Timer {
  readonly #run: () => void
  readonly #delayMs: number
  readonly #repeats: boolean
  readonly #cancelled = new AbortController()
  #ref = true

  constructor(run: () => void, delayMs: number, repeats: boolean) {
    this.#run = run
    this.#delayMs = delayMs
    this.#repeats = repeats
    // The caller may still call unref().
    microtask(() => this.#wait())
  }

  unref(): this {
    this.#ref = false
    return this
  }

  cancel(): void {
    this.#cancelled.abort()
  }

  #wait(): void {
    const { signal } = this.#cancelled
    const options = { signal, ref: this.#ref }
    const fire = (): void => {
      if (signal.aborted) return
      if (this.#repeats) this.#wait()
      this.#run()
    }
    // It rejects only when it is cancelled.
    SCHEDULER.wait.call(scheduler, this.#delayMs, options).then(fire, () => {})
  }
}

function realTimers(): Timers {
  const { setTimeout, setInterval, setImmediate, clearTimeout } = timers
  // The fakes of Jest and Vitest have a `clock`. Those of node:test have other names.
  const areReal = Object.entries({ setTimeout, setInterval, setImmediate, clearTimeout }).every(
    ([name, found]) => found.name === name && !('clock' in found),
  )
  if (areReal)
    return { setTimeout, setInterval, setImmediate, clear: clearTimeout as Clock['clear'] }
  return {
    setTimeout: (run, delayMs) => new SchedulerTimer(run, delayMs, false),
    setInterval: (run, delayMs) => new SchedulerTimer(run, delayMs, true),
    clear: timer => (timer as SchedulerTimer | undefined)?.cancel(),
    setImmediate: run => void SCHEDULER.yield.call(scheduler).then(run),
  }
}

/** Fake timers put a class of their own in place of Date; a new context has the real one. */
const RealDate: DateConstructor = Function.prototype.toString
  .call(Date)
  .startsWith('function Date() { [native')
  ? Date
  : runInNewContext('Date')

/** Call its methods on it and keep none of them: simulations assign their own. */
export const clock: Clock = {
  ...realTimers(),
  monotonicMs: unfaked(performance, 'now').now.bind(performance),
  wallMs: () => RealDate.now(),
}

const RESOLVED = Promise.resolve()

/** As queueMicrotask(), which Jest's fake timers replace. */
export function microtask(run: () => void): void {
  void RESOLVED.then(run)
}

/** Resolves in the next turn of the event loop. */
export function nextTurn(): Promise<void> {
  return new Promise(resolve => clock.setImmediate(resolve))
}

export interface SleepOptions {
  /** Ends the sleep, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined
  /** Whether the sleep keeps the process running; default true. */
  readonly ref?: boolean
}

export function sleep(delayMs: number, { signal, ref = true }: SleepOptions = {}): Promise<void> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const abort = (): void => {
      clock.clear(timer)
      reject(signal?.reason)
    }
    const timer = clock.setTimeout(() => {
      signal?.removeEventListener('abort', abort)
      resolve()
    }, delayMs)
    if (!ref) timer.unref()
    signal?.addEventListener('abort', abort, { once: true })
  })
}
