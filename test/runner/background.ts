/**
 * Test files that run in the CPU time that the others leave. A simulation has its own clock, so it
 * may be held up at any moment; and at a low priority it hardly disturbs a test with real timeouts.
 */
import { getPriority, setPriority } from 'node:os'
import { onStartOf } from './processes.ts'

/** A tenth of a busy core. With less, a simulation would starve on a machine that has other work. */
const NICER_BY = 10
const NICE_MAX = 19

export function fitsBackground(source: string): boolean {
  return source.startsWith('test/simulation/')
}

/** From now on, a process that this one starts for one of these programs gets a low priority. */
export function lowerPriorityOf(programs: readonly string[]): void {
  onStartOf(programs, ({ pid }) => {
    if (pid !== undefined) setPriority(pid, Math.min(NICE_MAX, getPriority() + NICER_BY))
  })
}
