/**
 * The system's counts for a process, over all its threads. Unlike a time, a count hardly depends
 * on what else the machine does.
 */
import { existsSync, readFileSync } from 'node:fs'
import type { Round } from './measure.ts'
import { sum } from './statistics.ts'
import type { Run } from './suite.ts'

export const DIRTY_KIB = 'dirty KiB'
export const CPU_US = 'CPU us a call'
export const READ_CALLS = 'read calls'
export const READ_BYTES = 'bytes read'
const IO_FILE = '/proc/self/io'
const HAS_IO = existsSync(IO_FILE)

/** Totals, by the name of their detail. */
export type Counts = Readonly<Record<string, number>>

/**
 * A sleep is a voluntary context switch. Of system calls, Linux counts only the kinds of read() and
 * write(). Dirty bytes are those of the pages, or larger pieces, that a write changes in the cache.
 */
export function ownCounts(): Counts {
  const sleeps = process.resourceUsage().voluntaryContextSwitches
  if (!HAS_IO) return process.platform === 'win32' ? {} : { sleeps }
  const field = ioFields()
  return {
    sleeps,
    'I/O system calls': field('syscr') + field('syscw'),
    [DIRTY_KIB]: field('write_bytes') / 1024,
  }
}

/** The calls of read() and its kin, and their bytes, whether or not the page cache had them. */
export function ownReads(): Counts {
  if (!HAS_IO) return {}
  const field = ioFields()
  return { [READ_CALLS]: field('syscr'), [READ_BYTES]: field('rchar') }
}

function ioFields(): (name: string) => number {
  const text = readFileSync(IO_FILE, 'latin1')
  return name => Number(new RegExp(`^${name}: (\\d+)`, 'm').exec(text)?.[1])
}

export function ownCountsWithCpu(): Counts {
  const { user, system } = process.cpuUsage()
  return { [CPU_US]: user + system, ...ownCounts() }
}

/**
 * The CPU time of another process and of its ended children, in microseconds. Linux only.
 * @returns 0 if the process has ended, because its parent's time then includes it
 */
export function cpuUsOf(pid: number): number {
  let stat: string
  try {
    stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
  } catch (error) {
    if (HAS_IO) return 0
    throw error
  }
  // Fields 14 to 17 of proc(5), in hundredths of a second. The name before them may have spaces.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return sum(fields.slice(11, 15).map(Number)) * 10_000
}

/** Says in the set-up what this system does not count. */
export function tellUncounted(run: Run): void {
  if (!HAS_IO) run.lacks('system calls and dirty bytes', `there is no ${IO_FILE}, as Linux has`)
}

/** Adds to a round's details how much each count has grown for one of its operations. */
export async function counted(
  work: () => Promise<Round> | Round,
  read: () => Promise<Counts> | Counts = ownCounts,
): Promise<Round> {
  const before = await read()
  const round = await work()
  const each = Object.entries(await read()).map(([name, total]) => {
    // Less than a hundredth is the counting itself, or a timer.
    return [name, Math.round((100 * (total - before[name])) / round.operations) / 100]
  })
  return { ...round, details: { ...round.details, ...Object.fromEntries(each) } }
}
