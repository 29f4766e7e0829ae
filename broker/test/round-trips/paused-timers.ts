/**
 * Postpones a clock's heartbeats, sweeps and timeouts. Short timers go on, because they are part of
 * a request's work.
 */
import type { Clock, Timer } from '../../../src/shared/clock.ts'

const SHORT_MS = 50

export class PausedTimers implements Disposable {
  /** How many short timers and immediates have run. */
  firedCount = 0
  readonly #clock: Clock
  readonly #real: Clock
  readonly #short = new Set<Timer | undefined>()
  /** The timers that have become due during the pause. */
  readonly #due = new Map<Timer | undefined, () => void>()
  #isPaused = false

  constructor(clock: Clock) {
    const real = { ...clock }
    this.#clock = clock
    this.#real = real
    clock.setTimeout = (run, delayMs) => this.#set('setTimeout', run, delayMs)
    clock.setInterval = (run, delayMs) => this.#set('setInterval', run, delayMs)
    clock.setImmediate = run =>
      real.setImmediate(() => {
        this.firedCount++
        run()
      })
    clock.clear = timer => {
      this.#short.delete(timer)
      this.#due.delete(timer)
      real.clear(timer)
    }
  }

  /** Whether a short timer has yet to fire. */
  get isBusy(): boolean {
    return this.#short.size > 0
  }

  #set(kind: 'setTimeout' | 'setInterval', run: () => void, delayMs: number): Timer {
    const timer = this.#real[kind](() => {
      if (this.#short.delete(timer)) this.firedCount++
      else if (this.#isPaused) return void this.#due.set(timer, run)
      run()
    }, delayMs)
    if (kind === 'setTimeout' && delayMs <= SHORT_MS) this.#short.add(timer)
    return timer
  }

  pause(): Disposable {
    this.#isPaused = true
    return { [Symbol.dispose]: () => this.#resume() }
  }

  #resume(): void {
    this.#isPaused = false
    for (const [timer, run] of this.#due) {
      this.#due.delete(timer)
      run()
    }
  }

  [Symbol.dispose](): void {
    Object.assign(this.#clock, this.#real)
  }
}
