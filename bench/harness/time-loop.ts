/** A round that is one call in a loop. tinybench warms it up, times it, and makes its statistics. */
import { Bench } from 'tinybench'
import { Answers } from './answers.ts'
import type { Round } from './measure.ts'

/** Reading the clock takes a tenth of a lookup, so such calls share a sample. */
export const SHORT_CALLS_A_SAMPLE = 16
const WARM_UP_SHARE = 0.1

/** The i-th call, which answers at once or promises to. */
type Call<T> = { now: (i: number) => T } | { later: (i: number) => Promise<T> }

export type Loop<T> = Call<T> & {
  /** Rounded down to whole samples, but there is at least one sample. */
  calls: number
  /** Within the clock. @throws when the answer of the i-th call is wrong */
  check: (answer: T, i: number, answers: Answers) => void
  /** Default: 1. */
  operationsACall?: number
  /** Default: 1. */
  callsASample?: number
  /** Default: a tenth of the samples. They make the last calls, which the caches forget soonest. */
  warmUpSamples?: number
  /** After each sample, not measured. */
  pause?: (() => Promise<void>) | undefined
}

export async function timeLoop<T>(loop: Loop<T>): Promise<Round> {
  const { calls, check, operationsACall = 1, pause } = loop
  const callsASample = Math.min(loop.callsASample ?? 1, calls)
  const samples = Math.floor(calls / callsASample)
  const { warmUpSamples = Math.floor(samples * WARM_UP_SHARE) } = loop
  let answers = new Answers()
  let next = 0
  const sample =
    'now' in loop
      ? (): void => {
          for (const end = next + callsASample; next < end; next++) {
            check(loop.now(next), next, answers)
          }
        }
      : async (): Promise<void> => {
          for (const end = next + callsASample; next < end; next++) {
            check(await loop.later(next), next, answers)
          }
        }
  const bench = new Bench({
    time: 0,
    iterations: samples,
    warmup: warmUpSamples > 0,
    warmupTime: 0,
    warmupIterations: warmUpSamples,
    throws: true,
  })
  bench.add('loop', sample, {
    async: 'later' in loop,
    beforeAll: mode => {
      answers = new Answers()
      next = mode === 'warmup' ? (samples - warmUpSamples) * callsASample : 0
    },
    ...(pause !== undefined && { afterEach: pause }),
  })
  const [{ result }] = await bench.run()
  if (result.state !== 'completed') throw new Error(`the loop is ${result.state}`)
  const { p50, p99, rme } = result.latency
  return {
    operations: samples * callsASample * operationsACall,
    elapsedMs: result.totalTime,
    answers,
    ...(samples > 1 && {
      statistics: {
        p50Us: (1000 * p50) / callsASample,
        p99Us: (1000 * p99) / callsASample,
        marginPercent: rme,
      },
    }),
  }
}
