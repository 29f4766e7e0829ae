/**
 * The policy of the I/O pool's threads: how many there are, and which task goes to which one next.
 *
 * Invariants
 *  1. A task goes only to a thread that is ready, so a failed start costs no task.
 *  2. While tasks wait, a thread works, or starts, or the pause before the next start runs.
 *  3. When one more thread cannot start, the others do its work, and the start is tried again.
 *  4. Without a thread that is ready, tasks wait WAIT_MS, and then for one more start.
 */

import type { Transferable, Worker } from 'node:worker_threads'
import type { Priority } from '../../api.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { backoffMs } from '../../shared/backoff.ts'
import type { IoAnswer, IoRequest } from '../../shared/bucket/io-tasks.ts'
import { clock } from '../../shared/clock.ts'
import { byPriority, PRIORITIES, rankOf } from '../../shared/priority.ts'
import { isShortage } from '../../shared/shortage.ts'
import { Queue } from '../base/queue.ts'
import { hasPlace, type TakenPlaces } from './io-places.ts'
import { type Ticket, ticketOf, Withdrawn } from './io-ticket.ts'
import { isLight, makesTables, placesOf, priorityOf } from './io-work.ts'
import { type PoolThread, ThreadPool } from './thread-pool.ts'

/** How long a thread beyond the minimum waits for a task: loading the S3 client again is slow. */
const IDLE_MS = 10_000
const WAIT_MS = 10_000
/** The pause after a start that has failed. */
const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 1000
/** Errors of a thread that lacks descriptors, memory or the system's leave to run. */
const PASSING_CODES: readonly unknown[] = ['ERR_WORKER_INIT_FAILED', 'ERR_WORKER_OUT_OF_MEMORY']

/** A task from run() to its answer. */
interface Job {
  readonly request: IoRequest
  readonly transferList: Transferable[]
  readonly priority: Priority
  readonly places: number
  readonly makesTables: boolean
  readonly isLight: boolean
  readonly since: number
  readonly ticket: Ticket | undefined
  /** The job waits no more, or a copy of it waits in another queue: firstOf() drops it. */
  isGone: boolean
  resolve(answer: IoAnswer): void
  reject(error: Error): void
}

const YOUNG_MB = 12
/**
 * Bodies and the chunks of sockets are garbage outside the heap, and about 10 MB of it cost a full
 * collection. In a young generation this small, a scavenge comes first and frees them.
 */
const CLOUD_YOUNG_MB = 3

/** Loads the bucket's client on a new thread, by a request that `send` takes there. */
export type WarmUp = (send: (request: IoRequest) => Promise<IoAnswer>) => Promise<void>

export class IoThreads {
  readonly #limits: { min: number; max: number }
  readonly #tasksAThread: number
  readonly #warmUp: WarmUp | undefined
  readonly #pool: ThreadPool<IoRequest, IoAnswer>
  /**
   * The most urgent first. Each priority has two, so that a job that makes tables holds up no other
   * while it waits.
   */
  readonly #queues = PRIORITIES.flatMap(() => [new Queue<Job>(), new Queue<Job>()])
  readonly #taken: TakenPlaces = byPriority(() => 0)
  /** The thread of each job that is making tables. */
  readonly #makingTables: PoolThread[] = []
  /** Threads that are still loading the bucket's client. */
  readonly #warming = new Set<PoolThread>()
  /** Jobs that wait or run, and those of them that are not light. */
  #jobs = 0
  #heavyJobs = 0
  #hasWorked = false
  #isClosed = false

  /**
   * @param tasksAThread the places of one priority, for each thread that the pool may have
   * @param warmUp for a bucket in a cloud
   */
  constructor(limits: { min: number; max: number }, tasksAThread: number, warmUp?: WarmUp) {
    this.#warmUp = warmUp
    this.#limits = limits
    this.#tasksAThread = tasksAThread
    this.#pool = new ThreadPool<IoRequest, IoAnswer>({
      entry: new URL('../../workers/io-thread.cjs', import.meta.url),
      youngGenerationMb: warmUp === undefined ? YOUNG_MB : CLOUD_YOUNG_MB,
      isStoppable: true,
      idleMs: IDLE_MS,
      kept: () => this.#threadsWanted,
      pauseMs: failures => backoffMs(failures, PAUSE_MS_MIN, PAUSE_MS_MAX, Math.random()),
      onReady: thread => this.#onReady(thread),
      onFailure: (error, wasReady) => (wasReady ? this.#advance() : this.#notStarted(error)),
      onPauseEnd: () => this.#advance(),
    })
  }

  get workers(): Worker[] {
    return Array.from(this.#pool.serving, ({ worker }) => worker)
  }

  /**
   * @param thread gets the task at once; default: the task waits for its turn
   * @throws UNAVAILABLE when no thread starts, or the task's thread fails
   */
  run(request: IoRequest, transferList: Transferable[], thread?: PoolThread): Promise<IoAnswer> {
    return new Promise((resolve, reject) => {
      const { task } = request
      const job: Job = {
        request,
        transferList,
        priority: priorityOf(task),
        places: placesOf(task),
        makesTables: makesTables(task),
        isLight: isLight(task),
        since: clock.monotonicMs(),
        ticket: ticketOf(task),
        isGone: false,
        resolve,
        reject,
      }
      this.#count(job, 1)
      if (thread !== undefined) this.#send(job, thread)
      else this.#enqueue(job)
      this.#advance()
    })
  }

  #enqueue(job: Job): void {
    this.#queues[2 * rankOf(job.priority) + (job.makesTables ? 0 : 1)].push(job)
    if (job.ticket !== undefined) job.ticket.rerank = priority => this.#rerank(job, priority)
  }

  #rerank(job: Job, priority: Priority | undefined): void {
    leave(job)
    if (priority === undefined) {
      this.#count(job, -1)
      job.reject(new Withdrawn())
    } else this.#enqueue({ ...job, priority, isGone: false })
    this.#advance()
  }

  /** All tasks fail. Resolves when the threads have exited. */
  close(reason: Error): Promise<void> {
    this.#isClosed = true
    this.#refuse(reason, Infinity)
    return this.#pool.close()
  }

  #count(job: Job, change: number): void {
    this.#jobs += change
    if (!job.isLight) this.#heavyJobs += change
  }

  /** Sends the jobs that may begin, and starts the threads that are lacking. */
  #advance(): void {
    if (this.#isClosed || this.#jobs === 0) return
    for (const queue of this.#queues) {
      for (let job = firstOf(queue); job !== undefined; job = firstOf(queue)) {
        const thread = this.#threadFor(job)
        if (thread === undefined) break
        leave(job)
        this.#send(job, thread)
      }
    }
    this.#pool.grow(this.#threadsWanted)
  }

  #send(job: Job, thread: PoolThread): void {
    this.#taken[job.priority] += job.places
    if (job.makesTables) this.#makingTables.push(thread)
    this.#pool.run(thread, job.request, job.transferList).then(
      answer => {
        job.resolve(answer)
        this.#onEnd(job, thread, 'error' in answer ? answer.error : undefined)
      },
      cause => {
        job.reject(unavailable('a task of an I/O thread has failed', cause))
        this.#onEnd(job, thread, cause)
      },
    )
  }

  #onEnd(job: Job, thread: PoolThread, failure: unknown): void {
    this.#count(job, -1)
    this.#taken[job.priority] -= job.places
    if (job.makesTables) this.#makingTables.splice(this.#makingTables.indexOf(thread), 1)
    // Node remembers an import that has failed as long as the thread lives.
    if (failure !== undefined && mayBeFailedImport(failure)) this.#pool.end(thread)
    this.#advance()
  }

  /** undefined: the job has to wait. */
  #threadFor({ priority, makesTables }: Job): PoolThread | undefined {
    const { max } = this.#limits
    if (!hasPlace(priority, this.#taken, max * this.#tasksAThread)) return undefined
    if (!makesTables) return this.#pool.leastBusy(thread => Number(this.#warming.has(thread)))
    if (this.#makingTables.length >= max) return undefined
    const thread = this.#pool.leastBusy(one => this.#makingTables.filter(at => at === one).length)
    const wouldShare = thread !== undefined && this.#makingTables.includes(thread)
    return wouldShare && this.#isThreadComing() ? undefined : thread
  }

  /** One thread for each job that is not light, and enough for all jobs. */
  get #threadsWanted(): number {
    const { min, max } = this.#limits
    return Math.min(max, Math.max(min, this.#heavyJobs, Math.ceil(this.#jobs / this.#tasksAThread)))
  }

  #isThreadComing(): boolean {
    const pool = this.#pool
    return pool.mayGrow(this.#threadsWanted) || [...pool.serving].some(({ isReady }) => !isReady)
  }

  /** While other threads are warm, no caller has to wait for a new one to load its client. */
  #onReady(thread: PoolThread): void {
    this.#hasWorked = true
    const hasOthers = [...this.#pool.serving].some(one => one.isReady && one !== thread)
    if (this.#warmUp !== undefined && hasOthers) {
      this.#warming.add(thread)
      const end = (): boolean => this.#warming.delete(thread)
      // After a failure, the thread's tasks meet the same error, and report it.
      this.#warmUp(request => this.run(request, [], thread)).then(end, end)
    }
    this.#advance()
  }

  #notStarted(cause: unknown): void {
    if (this.#pool.leastBusy() === undefined) {
      // Once a thread has run, nothing is wrong with the installation or the permissions.
      const mayPass =
        this.#hasWorked || isShortage(cause) || PASSING_CODES.includes((cause as Coded)?.code)
      const error = unavailable('no I/O thread can start', cause, !mayPass)
      this.#refuse(error, mayPass ? clock.monotonicMs() - WAIT_MS : Infinity)
    }
    // A job that makes tables may have waited for this thread.
    this.#advance()
  }

  /** Fails the jobs that have waited since `time` or longer. */
  #refuse(error: Error, time: number): void {
    for (const queue of this.#queues) {
      for (let job = firstOf(queue); job !== undefined && job.since <= time; job = firstOf(queue)) {
        leave(job)
        this.#count(job, -1)
        job.reject(error)
      }
    }
  }
}

function firstOf(queue: Queue<Job>): Job | undefined {
  while (queue.peek()?.isGone) queue.shift()
  return queue.peek()
}

function leave(job: Job): void {
  job.isGone = true
  if (job.ticket !== undefined) job.ticket.rerank = undefined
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
