/**
 * Counts round trips: the longest chain of gets that follow each other. By the clock, a busy
 * machine would make gets that are asked for side by side look like a chain. So answers are held
 * until the process has nothing else to do, and are then given all at once: that is one round trip.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

const LOOK_MS = 5
/** Looks in a row that must find the process at rest. */
const RESTING_LOOKS = 4
/** A thread that never rests must not hold the answers for good. */
const HOLD_MS_MAX = 10_000

export class Lockstep {
  roundTrips = 0
  /** Gets that have begun, and those among them whose answer is not ready. */
  #begun = 0
  #travelling = 0
  #release: Promise<void> | undefined

  /** Resolves after `travel`, together with all other gets of its round trip. */
  async join(travel: Promise<void>): Promise<void> {
    this.#begun++
    this.#travelling++
    await travel
    this.#travelling--
    this.#release ??= this.#untilRest()
    await this.#release
  }

  async #untilRest(): Promise<void> {
    const endsAt = performance.now() + HOLD_MS_MAX
    for (let resting = 0; resting < RESTING_LOOKS && performance.now() < endsAt; ) {
      const begun = this.#begun
      await sleep(LOOK_MS)
      const isBusy = this.#begun > begun || this.#travelling > 0 || isOtherThreadBusy()
      resting = isBusy ? 0 : resting + 1
    }
    this.#release = undefined
    this.roundTrips++
  }
}

/** Whether a thread runs, or waits for a core or a disk. Only Linux tells. */
function isOtherThreadBusy(): boolean {
  if (process.platform !== 'linux') return false
  return readdirSync('/proc/self/task').some(id => {
    if (Number(id) === process.pid) return false
    try {
      return /\) [RD] /.test(readFileSync(`/proc/self/task/${id}/stat`, 'latin1'))
    } catch {
      // The thread has just ended.
      return false
    }
  })
}
