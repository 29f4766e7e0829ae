/** The processes of test files, which run() of node:test does not tell. */
import type { ChildProcess } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { existsSync, readFileSync } from 'node:fs'

const STAT = '/proc/self/stat'
/** USER_HZ of Linux. */
const TICKS_PER_SECOND = 100

/** From now on, tells of each process that this one starts for one of these programs. */
export function onStartOf(
  programs: readonly string[],
  listener: (child: ChildProcess, program: string) => void,
): void {
  subscribe('child_process', message => {
    const child = (message as { process: ChildProcess }).process
    child.once('spawn', () => {
      const program = child.spawnargs.find(arg => programs.includes(arg))
      if (program !== undefined) listener(child, program)
    })
  })
}

/**
 * The map gets the CPU seconds of each program when it ends, with those of the processes that it has
 * waited for. Linux tells only the sum of all children that have ended, so of two that end in the
 * same turn of the event loop the first gets the time of both.
 */
export function cpuSecondsOf(programs: readonly string[]): ReadonlyMap<string, number> {
  const seconds = new Map<string, number>()
  let counted = cpuSecondsOfChildren()
  onStartOf(programs, (child, program) => {
    child.once('exit', () => {
      const before = counted
      counted = cpuSecondsOfChildren()
      seconds.set(program, counted - before)
    })
  })
  return seconds
}

function cpuSecondsOfChildren(): number {
  if (!existsSync(STAT)) return 0
  const stat = readFileSync(STAT, 'utf8')
  // The fields cutime and cstime of proc(5). The name before them may have spaces.
  const [user, system] = stat
    .slice(stat.lastIndexOf(') ') + 2)
    .split(' ')
    .slice(13)
  return (Number(user) + Number(system)) / TICKS_PER_SECOND
}
