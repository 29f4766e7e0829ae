/**
 * The threads of the I/O pool: starts them as tasks come, gives each task to one, and ends those
 * that are idle.
 *
 * Invariants
 *  1. A task goes only to a thread that is ready, so a failed start costs no task.
 *  2. While tasks wait, a thread works, or starts, or the timer for the next start runs.
 *  3. Without a thread that is ready, tasks wait WAIT_MS, and then for one more start.
 */

import type { Transferable, Worker } from 'node:worker_threads'
import { MetastoreError } from '../../codec/errors.ts'
import type { IoAnswer, IoRequest } from '../../shared/bucket/io-tasks.ts'
import { clock, type Timer } from '../../shared/clock.ts'
import { isShortage } from '../../shared/shortage.ts'
import { backoffMs } from '../base/backoff.ts'
import { IoThread, isFetch } from './io-thread.ts'

/** How long a thread beyond the minimum waits for a task: loading the S3 client again is slow. */
const IDLE_MS = 10_000
const WAIT_MS = 10_000
/** The pause after a start that has failed. */
const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 1000
/** Errors of a thread that lacks descriptors, memory or the system's leave to run. */
const PASSING_CODES: readonly unknown[] = ['ERR_WORKER_INIT_FAILED', 'ERR_WORKER_OUT_OF_MEMORY']

interface Waiting {
  readonly request: IoRequest
  readonly transferList: Transferable[]
  readonly since: number
  readonly resolve: (answer: IoAnswer) => void
  readonly reject: (error: unknown) => void
}

export class IoThreads {
  readonly #limits: { min: number; max: number }
  readonly #tasksMax: number
  /** Those that start or take tasks, oldest first. */
  readonly #serving = new Set<IoThread>()
  /** Also those that finish their last tasks, or are ending. */
  readonly #living = new Set<IoThread>()
  readonly #idleTimers = new Map<IoThread, Timer>()
  #waiting: Waiting[] = []
  /** Starts that have failed in a row. */
  #failures = 0
  #pause: Timer | undefined
  #hasWorked = false
  #isClosed = false

  /** @param tasksMax of each thread */
  constructor(limits: { min: number; max: number }, tasksMax: number) {
    this.#limits = limits
    this.#tasksMax = tasksMax
  }

  get workers(): Worker[] {
    return Array.from(this.#serving, ({ worker }) => worker)
  }

  /** @throws UNAVAILABLE when no thread starts, or the task's thread fails */
  run(request: IoRequest, transferList: Transferable[]): Promise<IoAnswer> {
    return new Promise((resolve, reject) => {
      const waiting = { request, transferList, since: clock.monotonicMs(), resolve, reject }
      // A fetch has its place already, so it waits only for a thread to start.
      if (isFetch(request.task)) this.#waiting.unshift(waiting)
      else this.#waiting.push(waiting)
      this.#advance()
    })
  }

  /** All tasks fail. Resolves when the threads have exited. */
  async close(reason: Error): Promise<void> {
    this.#isClosed = true
    clock.clear(this.#pause)
    for (const { reject } of this.#waiting.splice(0)) reject(reason)
    await Promise.all(Array.from(this.#living, thread => this.#end(thread)))
  }

  /** Gives each task to a free thread, else to a new one, else to the least busy one. */
  #advance(): void {
    if (this.#isClosed) return
    const { min, max } = this.#limits
    while (this.#waiting.length > 0) {
      const { task } = this.#waiting[0].request
      let least: IoThread | undefined
      let starting = 0
      for (const thread of this.#serving) {
        const hasRoom = isFetch(task) || thread.otherTasks < this.#tasksMax
        if (!thread.isReady) starting++
        else if (hasRoom && (least === undefined || thread.tasks < least.tasks)) least = thread
      }
      const isSurplus = this.#waiting.length > starting
      const isFree = least?.isFreeFor(task) === true
      const wanted = isSurplus && !isFree ? max : min
      if (this.#serving.size < wanted && this.#pause === undefined) this.#start()
      else if (least === undefined) return
      else if (isFree || isSurplus) void this.#give(least, this.#waiting.shift() as Waiting)
      else return
    }
  }

  async #give(thread: IoThread, { request, transferList, resolve, reject }: Waiting) {
    clock.clear(this.#idleTimers.get(thread))
    let failure: unknown
    try {
      const answer = await thread.run(request, transferList)
      if ('error' in answer) failure = answer.error
      resolve(answer)
    } catch (cause) {
      failure = cause
      reject(unavailable('a task of an I/O thread has failed', cause))
    }
    // Node remembers an import that has failed as long as the thread lives.
    if (failure !== undefined && mayBeFailedImport(failure)) this.#serving.delete(thread)
    this.#advance()
    this.#rest(thread)
  }

  /** Ends the thread if it has no task: now if it is retired, else when it has been idle. */
  #rest(thread: IoThread): void {
    if (thread.tasks > 0 || this.#isClosed) return
    if (!this.#serving.has(thread)) void this.#end(thread)
    else if (this.#limits.max > this.#limits.min) {
      const endSurplus = (): void => {
        if (this.#serving.size > this.#limits.min) void this.#end(thread)
      }
      clock.clear(this.#idleTimers.get(thread))
      this.#idleTimers.set(thread, clock.setTimeout(endSurplus, IDLE_MS).unref())
    }
  }

  async #end(thread: IoThread): Promise<void> {
    this.#dismiss(thread)
    await thread.end()
    await thread.exited
  }

  #dismiss(thread: IoThread): void {
    this.#serving.delete(thread)
    clock.clear(this.#idleTimers.get(thread))
    this.#idleTimers.delete(thread)
  }

  #start(): void {
    try {
      const thread: IoThread = new IoThread(this.#tasksMax, {
        onReady: () => {
          this.#hasWorked = true
          this.#failures = 0
          this.#advance()
          this.#rest(thread)
        },
        onFailure: error => {
          this.#dismiss(thread)
          if (!thread.isReady) this.#notStarted(error)
          this.#advance()
        },
      })
      this.#serving.add(thread)
      this.#living.add(thread)
      void thread.exited.then(() => this.#living.delete(thread))
    } catch (error) {
      this.#notStarted(error)
    }
  }

  #notStarted(cause: unknown): void {
    clock.clear(this.#pause)
    const pauseMs = backoffMs(++this.#failures, PAUSE_MS_MIN, PAUSE_MS_MAX, Math.random())
    this.#pause = clock.setTimeout(() => {
      this.#pause = undefined
      this.#advance()
    }, pauseMs)
    if ([...this.#serving].some(({ isReady }) => isReady)) return
    // Once a thread has run, nothing is wrong with the installation or the permissions.
    const mayPass =
      this.#hasWorked || isShortage(cause) || PASSING_CODES.includes((cause as Coded)?.code)
    const error = unavailable('no I/O thread can start', cause, !mayPass)
    const dueSince = mayPass ? clock.monotonicMs() - WAIT_MS : Infinity
    for (const { since, reject } of this.#waiting) if (since <= dueSince) reject(error)
    this.#waiting = this.#waiting.filter(({ since }) => since > dueSince)
  }
}

type Coded = { code?: unknown; message?: string } | undefined

/** In a shortage, Node may also take a package that it cannot read for a missing one. */
function mayBeFailedImport(error: unknown): boolean {
  return isShortage(error) || /Cannot find (module|package)/.test((error as Coded)?.message ?? '')
}

function unavailable(what: string, cause: unknown, isRefusal = false): MetastoreError {
  const message = `${what}: ${(cause as Coded)?.message ?? String(cause)}`
  const options = isRefusal ? { cause, details: { isRefusal } } : { cause }
  return new MetastoreError('UNAVAILABLE', message, options)
}
