/** What a check thread runs. */
import { askForCollection, clock } from 'waymark/internal'
import { type CheckAnswer, type CheckTask, verdictsOf } from './check-task.ts'

/**
 * A frame stays mapped here until a full collection, and V8 sees no reason for one. That costs
 * nothing while the main thread uses the same frames again, so only new ones count.
 */
const UNCOLLECTED_BYTES_MAX = 64 * 1024 * 1024

let collectedAt = 0

export function check({ requests, everLentBytes }: CheckTask): CheckAnswer {
  const begunAt = clock.monotonicMs()
  if (everLentBytes - collectedAt >= UNCOLLECTED_BYTES_MAX) {
    collectedAt = everLentBytes
    askForCollection()
  }
  const verdicts = requests.map(verdictsOf)
  return { verdicts, busyMs: clock.monotonicMs() - begunAt }
}
