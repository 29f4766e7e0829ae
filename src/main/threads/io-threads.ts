/**
 * The piscina of the I/O pool. It holds the threads and the queue (io-queue.ts), and hands tasks to
 * threads. Only the moments at which a thread starts or ends are decided here, for the promises of
 * docs/store/guide.md. Left to itself, piscina would
 *  - start threads inside its own listeners, where a failure is an exception of the host;
 *  - keep tasks for ever after a start has failed;
 *  - end idle threads by the global timers, even while they open a file.
 *
 * Invariants
 *  1. A task goes only to a thread that is ready, so a failed start costs no task.
 *  2. While tasks wait, a thread works, or starts, or the timer for the next start runs.
 *  3. Without a thread that is ready, tasks wait WAIT_MS, and then for one more start.
 *  4. A task is not answered while its thread may still run it: it may use the caller's memory.
 *  5. A thread gives a task's place back before it answers, because piscina hands out the next
 *     tasks before it tells which one has ended.
 *
 * When one more thread cannot start, the others do its work, and the start is tried again. When
 * none can, tasks wait for 10 s and are then UNAVAILABLE.
 */

import type { Transferable, Worker } from 'node:worker_threads'
import { Piscina, queueOptionsSymbol } from 'piscina'
import { MetastoreError } from '../../codec/errors.ts'
import type { IoAnswer, IoMessage, IoRequest } from '../../shared/bucket/io-tasks.ts'
import { clock, microtask, type Timer } from '../../shared/clock.ts'
import { isShortage } from '../../shared/shortage.ts'
import { backoffMs } from '../base/backoff.ts'
import { hasPlace, type TakenPlaces } from './io-places.ts'
import { IoQueue, LANES, type Lane, laneOf } from './io-queue.ts'
import { IoThread, newThreadWords } from './io-thread.ts'
import { isLight } from './io-work.ts'
import { threadOptions } from './thread-options.ts'

/** How long a thread beyond the minimum waits for a task: loading the S3 client again is slow. */
const IDLE_MS = 10_000
const WAIT_MS = 10_000
/** The pause after a start that has failed. */
const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 1000
/** Errors of a thread that lacks descriptors, memory or the system's leave to run. */
const PASSING_CODES: readonly unknown[] = ['ERR_WORKER_INIT_FAILED', 'ERR_WORKER_OUT_OF_MEMORY']
/** Has a thread collect what its tasks leave behind before it is much. */
const YOUNG_GENERATION_MB = 12

/** A task from run() to its answer. */
interface Job {
  readonly lane: Lane
  readonly since: number
  /** Ends it while it waits in the queue. */
  readonly refuse: (error: Error) => void
  /** The thread that runs it. A warm-up has its thread from the start. */
  thread: IoThread | undefined
}

/** Loads the bucket's client on a new thread, by a request that `send` takes there. */
export type WarmUp = (send: (request: IoRequest) => Promise<IoAnswer>) => Promise<void>

export class IoThreads {
  readonly #limits: { min: number; max: number }
  readonly #tasksAThread: number
  readonly #warmUp: WarmUp | undefined
  readonly #queue = new IoQueue<Job>(lane => this.#threadFor(lane) !== undefined)
  readonly #piscina: Piscina<IoMessage, IoAnswer>
  /** The threads that start or take tasks, oldest first. */
  readonly #serving = new Set<IoThread>()
  /** Also the threads that finish their last tasks, or are ending. */
  readonly #living = new Set<IoThread>()
  /** Jobs that wait or run, and those of them that are not light. */
  #jobs = 0
  #heavyJobs = 0
  /** Starts that have failed in a row. */
  #failures = 0
  #pause: Timer | undefined
  #isStartingOne = false
  #hasWorked = false
  #isClosed = false

  /** @param tasksAThread a priority's share of the places grows by so many with each thread */
  constructor(limits: { min: number; max: number }, tasksAThread: number, warmUp?: WarmUp) {
    this.#warmUp = warmUp
    this.#limits = limits
    this.#tasksAThread = tasksAThread
    this.#piscina = new Piscina({
      ...threadOptions(),
      filename: new URL('../../workers/io-thread.cjs', import.meta.url).href,
      minThreads: 0,
      idleTimeout: Infinity,
      taskQueue: this.#queue,
      loadBalancer: (task, workers) => {
        const thread = this.#assign(task[queueOptionsSymbol] as Job | null)
        return workers.find(({ id }) => id === thread?.worker.threadId) ?? null
      },
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      recordTiming: false,
      // Tasks wait for ports and files: the thread's event loop has to run between them.
      atomics: 'disabled',
    })
    // Piscina may start a thread only within #start().
    this.#piscina.options.maxThreads = 0
    // IoThread hears a thread's own error; any other is about an answer that came after its end.
    this.#piscina.on('error', () => {})
    this.#piscina.on('workerCreate', ({ id }: { id: number }) => this.#onReady(id))
  }

  get workers(): Worker[] {
    return Array.from(this.#serving, ({ worker }) => worker)
  }

  /** @throws UNAVAILABLE when no thread starts, or the task's thread fails */
  run(request: IoRequest, transferList: Transferable[]): Promise<IoAnswer> {
    return this.#run(request, transferList, undefined)
  }

  #run(
    request: IoRequest,
    transferList: Transferable[],
    thread: IoThread | undefined,
  ): Promise<IoAnswer> {
    const heavy = isLight(request.task) ? 0 : 1
    this.#jobs++
    this.#heavyJobs += heavy
    return new Promise<IoAnswer>((resolve, refuse) => {
      const lane = laneOf(request.task)
      const job: Job = { lane, since: clock.monotonicMs(), refuse, thread }
      const message = { request, lane: lane.number, [queueOptionsSymbol]: job }
      this.#answerOf(job, this.#piscina.run(message, { transferList })).then(resolve, refuse)
      this.#grow()
    }).finally(() => {
      this.#jobs--
      this.#heavyJobs -= heavy
    })
  }

  /** All tasks fail. Resolves when the threads have exited. */
  async close(reason: Error): Promise<void> {
    this.#isClosed = true
    clock.clear(this.#pause)
    for (const { refuse } of this.#queue.takeOut(() => true)) refuse(reason)
    await Promise.all(Array.from(this.#living, thread => this.#end(thread)))
  }

  async #answerOf(job: Job, running: Promise<IoAnswer>): Promise<IoAnswer> {
    try {
      const answer = await running
      this.#onEnd(job, 'error' in answer ? answer.error : undefined)
      return answer
    } catch (cause) {
      // A thread gives a place back only with an answer.
      job.thread?.addPlaces(job.lane, -1)
      if (job.thread?.isOver) await job.thread.exited
      this.#onEnd(job, cause)
      throw unavailable('a task of an I/O thread has failed', cause)
    }
  }

  #onEnd({ thread }: Job, failure: unknown): void {
    if (thread === undefined) return
    thread.tasks--
    if (failure !== undefined) {
      // Node remembers an import that has failed as long as the thread lives.
      if (mayBeFailedImport(failure)) this.#serving.delete(thread)
      this.#recover()
    }
    this.#rest(thread)
  }

  /** The load balancer. A message without a job takes no place. */
  #assign(job: Job | null): IoThread | undefined {
    if (job === null) return this.#isStartingOne ? undefined : this.#leastBusy(false)
    const thread = job.thread ?? this.#threadFor(job.lane)
    if (thread === undefined) return undefined
    job.thread = thread
    thread.tasks++
    thread.addPlaces(job.lane, 1)
    clock.clear(thread.idleTimer)
    return thread
  }

  /** The thread for the next task of a lane; undefined while that task has to wait. */
  #threadFor({ priority, makesTables }: Lane): IoThread | undefined {
    const { max } = this.#limits
    const taken: TakenPlaces = { write: 0, read: 0, upkeep: 0 }
    let tables = 0
    for (const thread of this.#living) {
      for (const lane of LANES) taken[lane.priority] += thread.placesIn(lane)
      if (makesTables) tables += thread.tables
    }
    if (!hasPlace(priority, taken, max * this.#tasksAThread) || tables >= max) return undefined
    const thread = this.#leastBusy(makesTables)
    const wouldShare = makesTables && thread !== undefined && thread.tables > 0
    return wouldShare && this.#isThreadComing() ? undefined : thread
  }

  /** A task that makes tables avoids others of its kind first. Any other avoids a cold thread. */
  #leastBusy(makesTables: boolean): IoThread | undefined {
    let least: IoThread | undefined
    for (const thread of this.#serving) {
      if (!thread.isReady) continue
      least ??= thread
      const worse = makesTables
        ? thread.tables - least.tables
        : Number(thread.isWarming) - Number(least.isWarming)
      if ((worse || thread.tasks - least.tasks) < 0) least = thread
    }
    return least
  }

  /** One thread for each job that is not light, and enough for all jobs. */
  get #threadsWanted(): number {
    const { min, max } = this.#limits
    return Math.min(max, Math.max(min, this.#heavyJobs, Math.ceil(this.#jobs / this.#tasksAThread)))
  }

  #mayGrow(): boolean {
    if (this.#isClosed || this.#jobs === 0 || this.#pause !== undefined) return false
    return this.#serving.size < this.#threadsWanted
  }

  #isThreadComing(): boolean {
    return this.#mayGrow() || [...this.#serving].some(({ isReady }) => !isReady)
  }

  #grow(): void {
    while (this.#mayGrow()) this.#start()
  }

  /**
   * After a failure, tasks may lack a thread, or be free to start. Piscina looks at its queue when
   * an answer comes, so a thread gets an empty message.
   */
  #recover(): void {
    this.#grow()
    if (this.#queue.size > 0) this.#queue.bypass(() => this.#sendEmpty())
  }

  #sendEmpty(): void {
    // It fails only with its thread, whose exit calls #recover() again.
    this.#piscina.run({}).catch(() => {})
  }

  /** Piscina starts a thread for a message that no thread takes. */
  #start(): void {
    const { options } = this.#piscina
    const known = new Set(this.#piscina.threads)
    const words = newThreadWords()
    try {
      Object.assign(options, { maxThreads: Infinity, workerData: words })
      this.#isStartingOne = true
      try {
        this.#sendEmpty()
      } finally {
        options.maxThreads = 0
        this.#isStartingOne = false
      }
    } catch (error) {
      this.#notStarted(error)
      this.#recover()
      return
    }
    const worker = this.#piscina.threads.find(one => !known.has(one)) as Worker
    const thread: IoThread = new IoThread(worker, words, error => {
      this.#dismiss(thread)
      if (!thread.isReady) this.#notStarted(error)
    })
    this.#serving.add(thread)
    this.#living.add(thread)
    void thread.exited.then(() => {
      this.#living.delete(thread)
      this.#recover()
    })
  }

  #onReady(threadId: number): void {
    const thread = [...this.#serving].find(({ worker }) => worker.threadId === threadId)
    if (thread === undefined) return
    if (this.#warmUp !== undefined && this.#leastBusy(false) !== undefined) {
      thread.isWarming = true
      // Piscina counts the thread as ready only after this event.
      microtask(() => this.#warm(thread, this.#warmUp as WarmUp))
    }
    thread.isReady = true
    this.#hasWorked = true
    this.#failures = 0
    this.#rest(thread)
  }

  /** While other threads are warm, no caller has to wait for a new one to load its client. */
  #warm(thread: IoThread, warmUp: WarmUp): void {
    if (!this.#serving.has(thread)) return
    const end = (): void => {
      thread.isWarming = false
    }
    // After a failure, the thread's tasks meet the same error, and report it.
    this.#queue.bypass(() => warmUp(request => this.#run(request, [], thread)).then(end, end))
  }

  #notStarted(cause: unknown): void {
    clock.clear(this.#pause)
    const pauseMs = backoffMs(++this.#failures, PAUSE_MS_MIN, PAUSE_MS_MAX, Math.random())
    this.#pause = clock.setTimeout(() => {
      this.#pause = undefined
      this.#grow()
    }, pauseMs)
    if (this.#leastBusy(false) !== undefined) return
    // Once a thread has run, nothing is wrong with the installation or the permissions.
    const mayPass =
      this.#hasWorked || isShortage(cause) || PASSING_CODES.includes((cause as Coded)?.code)
    const error = unavailable('no I/O thread can start', cause, !mayPass)
    const dueSince = mayPass ? clock.monotonicMs() - WAIT_MS : Infinity
    for (const { refuse } of this.#queue.takeOut(({ since }) => since <= dueSince)) refuse(error)
  }

  /** Ends the thread if it has no task: now if it is retired, else when it has been idle. */
  #rest(thread: IoThread): void {
    if (thread.tasks > 0 || this.#isClosed) return
    if (!this.#serving.has(thread)) void this.#end(thread)
    else if (this.#limits.max > this.#limits.min) {
      const endSurplus = (): void => {
        if (this.#serving.size > this.#threadsWanted) void this.#end(thread)
        else if (this.#serving.size > this.#limits.min) this.#rest(thread)
      }
      clock.clear(thread.idleTimer)
      thread.idleTimer = clock.setTimeout(endSurplus, IDLE_MS).unref()
    }
  }

  #end(thread: IoThread): Promise<void> {
    this.#dismiss(thread)
    return thread.end()
  }

  #dismiss(thread: IoThread): void {
    this.#serving.delete(thread)
    clock.clear(thread.idleTimer)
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
