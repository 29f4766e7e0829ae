/** The CPU time of this process by kinds of threads, as Linux tells it. */
import { readdirSync, readFileSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { getPriority } from 'node:os'

/** `v8`: its helpers, which mostly collect garbage. `other`: shards, checks, and ended threads. */
export const KINDS = ['all', 'main', 'io', 'v8', 'libuv', 'other'] as const

/** In milliseconds. On other systems than Linux, all time is `other`. */
export type ThreadTimes = Record<(typeof KINDS)[number], number>

const TASKS = '/proc/self/task'
const LIBUV_THREADS = Number(process.env.UV_THREADPOOL_SIZE ?? 4)

/** Call it before Waymark starts a thread: Node 20 names none, so their order tells them apart. */
export async function threadMeter(): Promise<() => ThreadTimes> {
  // The first call on a file starts the threads of libuv, after those of V8.
  await stat('.')
  const ofNode = threadIds()
  const kindOf = (id: number): keyof ThreadTimes => {
    if (id === process.pid) return 'main'
    if (ofNode.slice(-LIBUV_THREADS).includes(id)) return 'libuv'
    if (ofNode.includes(id)) return 'v8'
    // I/O threads lower their priority.
    return getPriority(id) > getPriority() ? 'io' : 'other'
  }
  return () => {
    const times = { all: 0, main: 0, io: 0, v8: 0, libuv: 0, other: 0 }
    for (const id of threadIds()) {
      try {
        const nanoseconds = Number.parseInt(readFileSync(`${TASKS}/${id}/schedstat`, 'latin1'), 10)
        times[kindOf(id)] += nanoseconds / 1e6
      } catch {
        // The thread has just ended, and counts as `other`.
      }
    }
    const { user, system } = process.cpuUsage()
    times.all = (user + system) / 1000
    times.other = times.all - times.main - times.io - times.v8 - times.libuv
    return times
  }
}

function threadIds(): number[] {
  if (process.platform !== 'linux') return []
  return readdirSync(TASKS)
    .map(Number)
    .sort((a, b) => a - b)
}
