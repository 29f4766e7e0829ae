import type { TestContext } from 'node:test'
import { clock } from 'waymark/internal'
import { ManualClock } from '../../../test/main/net/manual-clock.ts'
import { RESERVE_MS } from '../../src/network/login-places.ts'

/**
 * Stops the broker's clock until the test ends. Timeouts that are set from now on, and are as long
 * as those of logins, fire only in advance(). Shorter ones keep the broker running.
 */
export function stopTime(t: TestContext, leastMs: number = RESERVE_MS): ManualClock {
  const { monotonicMs, setTimeout, clear } = clock
  const manual = new ManualClock()
  const offset = Math.ceil(monotonicMs()) - manual.nowMs()
  const cancels = new WeakMap<object, () => void>()
  clock.monotonicMs = () => manual.nowMs() + offset
  clock.setTimeout = (run, delayMs) => {
    if (delayMs < leastMs) return setTimeout(run, delayMs)
    const timer = { unref: () => timer }
    cancels.set(timer, manual.after(delayMs, run))
    return timer
  }
  clock.clear = timer => (timer && cancels.has(timer) ? cancels.get(timer)?.() : clear(timer))
  t.after(() => Object.assign(clock, { monotonicMs, setTimeout }))
  return manual
}
