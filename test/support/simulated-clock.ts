/** Waymark's clock for code that needs no thread, file or socket: it jumps from timer to timer. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { clock } from '../../src/shared/clock.ts'
import { REAL_CLOCK } from './mock-clock.ts'

interface SimulatedTimer {
  readonly atMs: number
  readonly run: () => void
  unref(): this
}

/** Lasts until the test ends. @returns a function that moves the time until a promise settles */
export function simulateClock(context: TestContext): <T>(work: Promise<T>) => Promise<T> {
  const timers = new Set<SimulatedTimer>()
  let nowMs = 0
  const setTimeout = (run: () => void, delayMs: number): SimulatedTimer => {
    const timer: SimulatedTimer = { atMs: nowMs + delayMs, run, unref: () => timer }
    timers.add(timer)
    return timer
  }
  Object.assign(clock, {
    setTimeout,
    setImmediate: (run: () => void) => void setTimeout(run, 0),
    clear(timer: SimulatedTimer) {
      // Intervals stay real.
      if (!timers.delete(timer) && timer !== undefined && !('atMs' in timer))
        REAL_CLOCK.clear(timer)
    },
    monotonicMs: () => nowMs,
  })
  context.after(() => Object.assign(clock, REAL_CLOCK))
  return async work => {
    let isSettled = false
    void Promise.allSettled([work]).then(() => {
      isSettled = true
    })
    for (await nextTurn(); !isSettled; await nextTurn()) {
      assert.ok(timers.size > 0, 'the work waits, and no timer runs')
      const next = [...timers].reduce((first, timer) => (timer.atMs < first.atMs ? timer : first))
      timers.delete(next)
      nowMs = next.atMs
      next.run()
    }
    return await work
  }
}
