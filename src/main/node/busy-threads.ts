/** How long the main thread and each shard worker have been at work. */
import { performance } from 'node:perf_hooks'
import { Doorbell } from '../../shared/threads/doorbell.ts'
import type { ShardThreads } from '../shard/shard-threads.ts'

export interface BusyTimes {
  /** The time in which the event loop did not wait for events. It includes the host's own code. */
  readonly mainMs: number
  /** By worker: the time spent on requests, without sleeping and spinning. Modulo 2^32. */
  readonly workersMs: readonly number[]
}

/** Shares of the time, from 0 to 1. */
export interface BusyShares {
  mainBusy: number
  /** By worker. */
  workersBusy: number[]
}

export function busyTimes(threads: Pick<ShardThreads, 'doorbells' | 'workerCount'>): BusyTimes {
  return {
    mainMs: performance.eventLoopUtilization().active,
    workersMs: Array.from({ length: threads.workerCount }, (_, worker) =>
      Doorbell.ofWorker(threads.doorbells, worker).busyMs(),
    ),
  }
}

/** @param elapsedMs from `before` to `now` */
export function busyShares(before: BusyTimes, now: BusyTimes, elapsedMs: number): BusyShares {
  // A worker counts a round of requests at its end, so a long round may exceed the interval.
  const share = (busyMs: number): number => Math.min(1, Number((busyMs / elapsedMs).toFixed(3)))
  return {
    mainBusy: share(now.mainMs - before.mainMs),
    workersBusy: now.workersMs.map((ms, worker) => share((ms - before.workersMs[worker]) >>> 0)),
  }
}
