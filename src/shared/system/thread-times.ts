/** The threads of this process and their times, which only Linux tells. */
import { existsSync, readdirSync, readFileSync, readlinkSync } from 'node:fs'

export const HAS_THREAD_TIMES: boolean = existsSync('/proc/thread-self/schedstat')

/** The system's id of the calling thread; 0 where there is none. */
export function ownThreadId(): number {
  return HAS_THREAD_TIMES ? Number(readlinkSync('/proc/thread-self').split('/').at(-1)) : 0
}

export function threadIds(): number[] {
  return HAS_THREAD_TIMES ? readdirSync('/proc/self/task').map(Number) : []
}

/** A thread's nanoseconds on a core, a space, and its nanoseconds of waiting for one. */
export function schedulerLineOf(id: number): string {
  return readFileSync(`/proc/self/task/${id}/schedstat`, 'utf8')
}
