/**
 * The task queue of the I/O pool's piscina. Tasks wait in lanes, first come, first served. Each
 * priority has two lanes, so that a task that makes tables holds up no other while it waits.
 *
 * Piscina stops at the first task that gets no thread, and only queues a new task while `size` is
 * not 0. So `size` and shift() show it only the lanes whose tasks may start now.
 */

import { queueOptionsSymbol, type TaskQueue } from 'piscina'
import type { Priority } from '../../api.ts'
import type { IoTask } from '../../shared/bucket/io-tasks.ts'
import { PRIORITIES } from './io-places.ts'
import { makesTables, priorityOf } from './io-work.ts'

export interface Lane {
  /** Its index in LANES. */
  readonly number: number
  readonly priority: Priority
  readonly makesTables: boolean
}

/** The most urgent first. */
export const LANES: readonly Lane[] = PRIORITIES.flatMap((priority, rank) => [
  { number: 2 * rank, priority, makesTables: true },
  { number: 2 * rank + 1, priority, makesTables: false },
])

export function laneOf(task: IoTask): Lane {
  return LANES[2 * PRIORITIES.indexOf(priorityOf(task)) + (makesTables(task) ? 0 : 1)]
}

/** Piscina's record of a task. The package does not export this type. */
type Queued = Parameters<TaskQueue['push']>[0]

/** @template Job the pool's own record of a task: its `queueOptionsSymbol` */
export class IoQueue<Job extends { readonly lane: Lane }> implements TaskQueue {
  readonly #lanes = LANES.map(() => new Map<Job, Queued>())
  readonly #mayStart: (lane: Lane) => boolean
  #isHidden = false

  /** @param mayStart once true, it stays true until a task starts or a thread ends */
  constructor(mayStart: (lane: Lane) => boolean) {
    this.#mayStart = mayStart
  }

  /** The tasks of the first lane that may start. */
  get size(): number {
    return this.#isHidden ? 0 : (this.#openLane()?.size ?? 0)
  }

  shift(): Queued | null {
    const [first] = this.#openLane()?.values() ?? []
    if (first !== undefined) this.remove(first)
    return first ?? null
  }

  /** A message without a job is dropped. */
  push(task: Queued): void {
    const job = task[queueOptionsSymbol] as Job | null
    if (job !== null) this.#lanes[job.lane.number].set(job, task)
  }

  remove(task: Queued): void {
    const job = task[queueOptionsSymbol] as Job
    this.#lanes[job.lane.number].delete(job)
  }

  /** Removes the jobs that pass the test, and returns them. Piscina never answers them. */
  takeOut(isTaken: (job: Job) => boolean): Job[] {
    const jobs = this.#lanes.flatMap(lane => [...lane.keys()]).filter(isTaken)
    for (const job of jobs) this.#lanes[job.lane.number].delete(job)
    return jobs
  }

  /** A task that `send` gives to piscina goes past those that wait. */
  bypass(send: () => void): void {
    this.#isHidden = true
    try {
      send()
    } finally {
      this.#isHidden = false
    }
  }

  #openLane(): Map<Job, Queued> | undefined {
    return this.#lanes.find((lane, number) => lane.size > 0 && this.#mayStart(LANES[number]))
  }
}
