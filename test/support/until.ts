/** Waits for a condition. The limit counts only the pauses, so a busy machine gets more time. */
import { setTimeout as sleep } from 'node:timers/promises'

const PAUSES_MS_MAX = 60_000
/** A condition that answers with a promise makes requests, so it is asked less often. */
const ASYNC_PAUSE_MS_MAX = 20

type Condition = () => unknown

/**
 * Asks until the answer is truthy.
 * @param what ends the sentence "gave up waiting until". Default: the source of the condition.
 */
export function until(what: string, isSo: Condition): Promise<void>
export function until(isSo: Condition): Promise<void>
export async function until(what: string | Condition, isSo = what as Condition): Promise<void> {
  for (let tries = 0, pausedMs = 0; ; tries++) {
    const answer = isSo()
    if (await answer) return
    if (pausedMs >= PAUSES_MS_MAX) throw new Error(`gave up waiting until ${what}`)
    const pauseMs = answer instanceof Promise ? Math.min(2 ** tries, ASYNC_PAUSE_MS_MAX) : 1
    pausedMs += pauseMs
    await sleep(pauseMs)
  }
}
