/**
 * Waymark's clock for tests with real sockets and short limits. It goes one step in each turn of a
 * real timer, so no time passes while the system does not run the process.
 */
import { clock } from '../../src/shared/clock.ts'
import { REAL_CLOCK } from './mock-clock.ts'

const STEP_MS = 5

interface SteppedTimer {
  atMs: number
  readonly periodMs: number | undefined
  readonly run: () => void
  unref(): this
}

/** @returns a function that brings the real clock back */
export function stepClock(): () => void {
  const timers = new Set<SteppedTimer>()
  let nowMs = REAL_CLOCK.monotonicMs()
  const add = (run: () => void, delayMs: number, periodMs?: number) => {
    const timer: SteppedTimer = { atMs: nowMs + delayMs, periodMs, run, unref: () => timer }
    timers.add(timer)
    return timer
  }
  const stepping = setInterval(() => {
    nowMs += STEP_MS
    for (const timer of [...timers]) {
      if (timer.atMs > nowMs || !timers.has(timer)) continue
      if (timer.periodMs === undefined) timers.delete(timer)
      else timer.atMs += timer.periodMs
      timer.run()
    }
  }, STEP_MS)
  Object.assign(clock, {
    setTimeout: (run: () => void, delayMs: number) => add(run, delayMs),
    setInterval: (run: () => void, periodMs: number) => add(run, periodMs, periodMs),
    clear: (timer: SteppedTimer) => timers.delete(timer),
    monotonicMs: () => nowMs,
  })
  return () => {
    clearInterval(stepping)
    Object.assign(clock, REAL_CLOCK)
  }
}
