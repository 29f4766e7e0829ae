/** Waits for a condition. The limit is a number of tries, so a busy machine gets more time. */
import { setTimeout as sleep } from 'node:timers/promises'

const TRIES_MAX = 3000
const PAUSE_MS_MAX = 20

/** Asks until the answer is true. @param what ends the sentence "gave up waiting until" */
export async function until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
  for (let tries = 0; !(await isSo()); tries++) {
    if (tries === TRIES_MAX) throw new Error(`gave up waiting until ${what}`)
    await sleep(Math.min(2 ** tries, PAUSE_MS_MAX))
  }
}
