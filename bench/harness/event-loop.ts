/** How long calls keep the event loop from everything else. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { callInFlight } from './in-flight.ts'
import type { Round } from './measure.ts'

const LONGEST_STOP = 'longest stop of the event loop, ms'

/**
 * The longest time between two turns of the event loop. Each call begins in a new turn, as one
 * that a request brings: else the callers of a blocking store would keep the loop for all their
 * calls. The watch takes a core, so these calls must not be those of a rate.
 */
export async function longestStopMs(
  count: number,
  inFlight: number,
  call: (i: number) => Promise<unknown>,
  now: () => number = () => performance.now(),
): Promise<number> {
  let longestMs = 0
  let isCalling = true
  const watch = async (): Promise<void> => {
    for (let before = now(); isCalling; ) {
      await nextTurn()
      const at = now()
      longestMs = Math.max(longestMs, at - before)
      before = at
    }
  }
  const calls = callInFlight(count, inFlight, i => nextTurn().then(() => call(i)))
  await Promise.all([watch(), calls.finally(() => (isCalling = false))])
  return longestMs
}

export function withStop(round: Round, stopMs: number): Round {
  return { ...round, details: { [LONGEST_STOP]: stopMs, ...round.details } }
}
