/**
 * Test files that run in the CPU time that the others leave. A simulation has its own clock, so it
 * may be held up at any moment; and at a low priority it hardly disturbs a test with real timeouts.
 */
import type { ChildProcess } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { getPriority, setPriority } from 'node:os'

/** A tenth of a busy core. With less, a simulation would starve on a machine that has other work. */
const NICER_BY = 10
const NICE_MAX = 19

export function fitsBackground(source: string): boolean {
  return source.startsWith('test/simulation/')
}

/** From now on, a process that this one starts for one of these programs gets a low priority. */
export function lowerPriorityOf(programs: readonly string[]): void {
  // run() of node:test does not tell its processes.
  subscribe('child_process', message => {
    const child = (message as { process: ChildProcess }).process
    child.once('spawn', () => {
      if (child.pid === undefined || !child.spawnargs.some(arg => programs.includes(arg))) return
      setPriority(child.pid, Math.min(NICE_MAX, getPriority() + NICER_BY))
    })
  })
}
