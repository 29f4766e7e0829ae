/** A seed that has failed, with what happened until then. */
import type { Transcript } from './trace.ts'

const SHOWN_LINES = 60

export class SimulationFailure extends Error {
  override readonly name = 'SimulationFailure'
  readonly seed: number
  readonly transcript: readonly string[]

  constructor(seed: number, cause: unknown, transcript: readonly string[]) {
    const what = cause instanceof Error ? cause.message : String(cause)
    super(`seed ${seed}: ${what}`, { cause })
    this.seed = seed
    this.transcript = transcript
  }
}

export interface SeededRun<Outcome> {
  run(): Promise<Outcome>
  readonly transcript: Transcript
}

/**
 * Runs a seed. One that fails is run again, to have its transcript; it must fail in the same way.
 * @throws SimulationFailure
 */
export async function reproduced<Outcome>(
  seed: number,
  prepare: (keepsTranscript: boolean) => SeededRun<Outcome>,
): Promise<Outcome> {
  try {
    return await prepare(false).run()
  } catch (first) {
    const again = prepare(true)
    const isSame = await again.run().then(
      () => false,
      second => String(second) === String(first),
    )
    const cause = isSame
      ? first
      : new Error('not deterministic: it went otherwise the second time', { cause: first })
    throw new SimulationFailure(seed, cause, again.transcript.lines)
  }
}

/** For tests: adds the end of the transcript to the message of a SimulationFailure. */
export async function withTranscript<Outcome>(run: Promise<Outcome>): Promise<Outcome> {
  try {
    return await run
  } catch (error) {
    if (!(error instanceof SimulationFailure)) throw error
    const end = error.transcript.slice(-SHOWN_LINES).join('\n')
    throw new Error(`${error.message}\n${end}`, { cause: error.cause })
  }
}
