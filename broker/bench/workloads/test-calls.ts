/** The workload of the calls for tests: what topics add to a start, and how long advanceTime() takes. */

import { Child } from '../../../bench/harness/child.ts'
import type { Round } from '../../../bench/harness/measure.ts'
import { atMost } from '../../../bench/harness/targets.ts'
import type { Variant } from '../context.ts'
import type { TimedCalls } from './timed-calls.ts'

const PROGRAM = new URL('./timed-calls.js', import.meta.url)
/** Each has three partitions and a hundred records of 100 bytes. */
const TOPICS = 10

/** A test file's first broker loads and compiles code, and its later ones do not. */
export function testCalls(): Variant[] {
  return [
    timed('first start, no topics', 'startMs', 0, 0),
    timed('first start, 10 topics, 1000 records', 'startMs', TOPICS, 0),
    timed('fourth start, no topics', 'startMs', 0, 3),
    timed('fourth start, 10 topics, 1000 records', 'startMs', TOPICS, 3),
    timed('advanceTime() deletes these records', 'advanceMs', TOPICS, 0),
    timed('advanceTime(0) compacts them', 'advanceMs', TOPICS, 0, 'compact'),
  ]
}

/** Each round has a process of its own. */
function timed(
  variant: string,
  figure: 'startMs' | 'advanceMs',
  topics: number,
  warmUps: number,
  policy: 'delete' | 'compact' = 'delete',
): Variant {
  return {
    variant,
    unit: 'calls',
    targets: policy === 'compact' ? [atMost('ms', 200)] : undefined,
    async run(answers): Promise<Round> {
      const calls = await Child.run<TimedCalls>(PROGRAM, [topics, warmUps, policy])
      answers.expect(calls.recordsBefore, topics * 100)
      answers.expect(calls.recordsAfter, policy === 'compact' ? topics * 50 : 0)
      return { operations: 1, elapsedMs: calls[figure], details: { ms: calls[figure] } }
    },
  }
}
