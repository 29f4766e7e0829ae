/**
 * How many test files run at a time: one for each core, and up to as many again while cores are
 * idle. Many files wait for elections, sessions or disks, and a core would wait with them.
 * A heavy file may wait at first and then fill the cores, so only one light file runs in its pauses.
 */
import { cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'

/** A process has begun to work after this time, so the next look at the cores counts it. */
const LOOK_MS = 250
/** A further file begins when so much of a core was idle. */
const IDLE_CORES_MIN = 0.4

/** Waits a moment. @returns how many cores of the machine were busy in it */
export type Look = () => Promise<number>

export async function lookAtCores(): Promise<number> {
  const busyMs = (): number =>
    cpus().reduce((sum, { times: { user, nice, sys, irq } }) => sum + user + nice + sys + irq, 0)
  const [before, startedAt] = [busyMs(), performance.now()]
  await sleep(LOOK_MS)
  return (busyMs() - before) / (performance.now() - startedAt)
}

export interface Job {
  readonly isHeavy: boolean
  /** It counts as this many running files. Default: 1. */
  readonly cores?: number
  run(): Promise<void>
}

/** Begins the jobs in their order, but fills pauses from the end. Resolves when all have ended. */
export async function runPaced(
  jobs: readonly Job[],
  cores: number,
  look: Look = lookAtCores,
): Promise<void> {
  const waiting = [...jobs]
  const running = new Map<Promise<void>, Job>()
  /** The light job in a pause. It does not count as running, so it delays no heavy one. */
  let filling: Promise<void> | undefined
  let begun = 0
  const beginNext = (): void => {
    const job = waiting.shift()
    if (job === undefined) return
    begun++
    const run = job.run().then(() => {
      running.delete(run)
      fillCores()
    })
    running.set(run, job)
  }
  const taken = (): number => [...running.values()].reduce((sum, job) => sum + (job.cores ?? 1), 0)
  const fillCores = (): void => {
    while (waiting.length > 0 && taken() < cores) beginNext()
  }
  const fillPause = (): void => {
    if (filling !== undefined || waiting.at(-1)?.isHeavy !== false) return
    const job = waiting.pop() as Job
    filling = job.run().then(() => {
      filling = undefined
    })
  }
  fillCores()
  while (waiting.length > 0) {
    const begunBefore = begun
    const idleCores = cores - (await look())
    // A job that has begun meanwhile may need the idle core.
    if (idleCores < IDLE_CORES_MIN || begun !== begunBefore) continue
    if ([...running.values()].some(({ isHeavy }) => isHeavy)) fillPause()
    else if (taken() < 2 * cores) beginNext()
  }
  await Promise.all([...running.keys(), filling])
}
