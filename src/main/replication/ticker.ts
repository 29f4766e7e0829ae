/**
 * The ticks by which Raft measures time.
 *
 * Invariants
 *  1. Two ticks are never closer than the interval, less TICK_SLACK_MS. Leases rely on that.
 *  2. A late tick counts once, however long the event loop has stood still.
 */
import { clock, type Timer } from '../../shared/clock.ts'

/** Timers count whole milliseconds. */
export const TICK_SLACK_MS = 1
/** In intervals: a tick is late after a longer time. */
const LATE_AFTER = 1.5

/**
 * @param now monotonic milliseconds
 * @param onTick timers run before sockets are read, so a late tick may find messages unread
 * @returns a timer that does not keep the process running
 */
export function startTicks(
  intervalMs: number,
  now: () => number,
  onTick: (nowMs: number, isLate: boolean) => void,
): Timer {
  let tickedMs = Number.NEGATIVE_INFINITY
  const onTimer = (): void => {
    const nowMs = now()
    const sinceMs = nowMs - tickedMs
    // After a late tick the timer may fire early.
    if (sinceMs < intervalMs - TICK_SLACK_MS) return
    tickedMs = nowMs
    onTick(nowMs, sinceMs > LATE_AFTER * intervalMs)
  }
  return clock.setInterval(onTimer, intervalMs).unref()
}
