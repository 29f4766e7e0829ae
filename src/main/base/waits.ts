/** Waits with a time limit: for a condition that no event announces, and for a promise. */
import { backoffMs } from '../../shared/backoff.ts'
import { clock, type SleepOptions, sleep, type Timer } from '../../shared/clock.ts'

export interface PollOptions extends SleepOptions {
  /** The pause between two looks. It doubles up to `everyMsMax`, if that is given. */
  readonly everyMs: number
  readonly everyMsMax?: number
  /** The last look begins after this time. Default: there is no last one. */
  readonly timeoutMs?: number
}

/**
 * Calls `look`, at once and then after each pause, until its result is truthy.
 * @returns its last result, which is falsy if the time is over
 * @throws its error; the signal's reason
 */
export async function pollUntil<T>(
  look: (isLast: boolean) => T | Promise<T>,
  options: PollOptions,
): Promise<T> {
  const { everyMs, everyMsMax = everyMs, timeoutMs = Number.POSITIVE_INFINITY } = options
  const deadline = clock.monotonicMs() + timeoutMs
  for (let looks = 1; ; looks++) {
    const isLast = clock.monotonicMs() >= deadline
    const result = await look(isLast)
    if (result || isLast) return result
    await sleep(backoffMs(looks, everyMs, everyMsMax), options)
  }
}

/**
 * Waits for `work` until the deadline, a time of clock.monotonicMs(). The work may go on.
 * @param ref false: the wait does not keep the process running
 * @returns whether it has ended in time @throws its error, if that comes in time
 */
export function waitUntil(deadline: number, work: Promise<unknown>, ref = true): Promise<boolean> {
  let timer: Timer | undefined
  return new Promise<boolean>((resolve, reject) => {
    timer = clock.setTimeout(() => resolve(false), Math.max(0, deadline - clock.monotonicMs()))
    if (!ref) timer.unref()
    work.then(() => resolve(true), reject)
  }).finally(() => clock.clear(timer))
}
