/** The code of a check thread. */
import { clock, ReturnedMemory } from 'waymark/internal'
import { type CheckAnswer, type CheckTask, verdictsOf } from './check-task.ts'

/** A full collection of this small heap is cheap. */
const returnedMemory = new ReturnedMemory(1000)

export function check({ requests, everLentBytes }: CheckTask): CheckAnswer {
  const begunAt = clock.monotonicMs()
  const verdicts = requests.map(verdictsOf)
  returnedMemory.note(everLentBytes)
  return { verdicts, busyMs: clock.monotonicMs() - begunAt }
}
