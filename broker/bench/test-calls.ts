/** The workload of the calls for tests: what topics add to a start, and how long advanceTime() takes. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { Answers } from '../../bench/answers.ts'
import { Latencies } from '../../bench/latencies.ts'
import type { Round } from '../../bench/measure.ts'
import { answerOf } from './broker-process.ts'
import type { TimedCalls } from './timed-calls.ts'
import type { Variant } from './workloads.ts'

const PROGRAM = fileURLToPath(new URL('./timed-calls.js', import.meta.url))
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
    timed('advanceTime(0) compacts them (must: at most 200 ms)', 'advanceMs', TOPICS, 0, 'compact'),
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
    async run(): Promise<Round> {
      const child = fork(PROGRAM, [`${topics}`, `${warmUps}`, policy], { timeout: 60_000 })
      const exit = once(child, 'exit')
      const calls = (await answerOf(child)) as TimedCalls
      await exit
      const answers = new Answers()
      answers.expect(calls.recordsBefore, topics * 100)
      answers.expect(calls.recordsAfter, policy === 'compact' ? topics * 50 : 0)
      const latencies = new Latencies()
      latencies.record(calls[figure])
      return { operations: 1, elapsedMs: calls[figure], answers, latencies }
    },
  }
}
