/**
 * All dealings with piscina. It holds a pool's threads and carries tasks to them; a policy says how
 * many threads there are, and which one gets a task. Left to itself, piscina would
 *  - start threads inside its own listeners, where a failure is an exception of the host;
 *  - start a thread for each task in its queue, and keep that task for ever if the start fails;
 *  - end idle threads by the global timers, even while they open a file.
 * So it gets a task only for a thread that is ready, and its queue stays empty.
 *
 * Invariants
 *  1. Every task settles. The failure of a thread fails only its own tasks.
 *  2. A task does not settle while its thread may still run it: it may use the caller's memory.
 *  3. No thread is terminated while it loads its modules or opens a file, unless it hangs: that
 *     would leave a descriptor open.
 *  4. A thread that is ready and has no task does not keep the process alive.
 */
import { setEnvironmentData, type Transferable, type Worker } from 'node:worker_threads'
import { Piscina, queueOptionsSymbol, type TaskQueue } from 'piscina'
import { clock, type Timer } from '../../shared/clock.ts'
import { SILENT_NOTES, SILENT_NOTES_KEY } from '../../shared/system/silent-addresses.ts'
import { pollUntil } from '../base/waits.ts'
import { threadOptions } from './thread-options.ts'

/** How long a thread may take to stop: it may hang in a file system. */
const STOP_GRACE_MS = 2_000
/** Drops the only tasks that reach it, those of start(). */
const NO_QUEUE: TaskQueue = { size: 0, shift: () => null, push() {}, remove() {} }

export interface ThreadPolicy {
  /** The threads' CommonJS module, and the name of its function if that is not the default. */
  readonly entry: URL
  readonly name?: string
  /** Has a thread collect what its tasks leave behind before it is much. */
  readonly youngGenerationMb: number
  /** The entry obeys `stopWords`, as workers/io-thread.cts does. close() then waits for no task. */
  readonly isStoppable?: boolean
  /** A thread ends after one or two such times without a task, unless it is kept. */
  readonly idleMs: number
  /** The number of threads that stay although they are idle. Asked once in each `idleMs`. */
  kept(): number
  /** How long grow() starts no thread after so many starts have failed in a row. */
  pauseMs?(failures: number): number
  onReady?(thread: PoolThread): void
  /** A thread could not start, or has ended without a call of end(). */
  onFailure?(error: unknown, wasReady: boolean): void
  onPauseEnd?(): void
}

/** One thread, from its start to its exit. Only its pool changes it. */
export class PoolThread {
  readonly worker: Worker
  /** The pool sets [0] to 1. The thread then sets [1], and waits until it is terminated. */
  readonly stopWords: Int32Array
  readonly exited: Promise<unknown>
  /** Resolves when it has loaded its modules, or has exited. */
  readonly loaded: Promise<unknown>
  onLoaded: () => void = () => {}
  isReady = false
  /** Why it takes no more tasks. */
  failure: Error | undefined
  tasks = 0
  /** It has begun or finished something since the last look for idle threads. */
  isUsed = true

  constructor(worker: Worker, stopWords: Int32Array) {
    this.worker = worker
    this.stopWords = stopWords
    this.exited = new Promise(resolve => worker.once('exit', resolve))
    this.loaded = new Promise<void>(resolve => {
      this.onLoaded = resolve
      worker.once('exit', () => resolve())
    })
  }
}

export class ThreadPool<Task extends object, Answer> {
  /** The threads that load or take tasks, oldest first. */
  readonly serving: Set<PoolThread> = new Set()
  /** Also those that finish their last tasks, or are ending. */
  readonly #living = new Set<PoolThread>()
  readonly #policy: ThreadPolicy
  #piscina: Piscina<object, Answer> | undefined
  /** Runs while a thread serves. */
  #idleTimer: Timer | undefined
  #pause: Timer | undefined
  /** Starts that have failed in a row. */
  #failures = 0

  constructor(policy: ThreadPolicy) {
    this.#policy = policy
  }

  /** Whether grow(count) would start a thread. */
  mayGrow(count: number): boolean {
    return this.serving.size < count && this.#pause === undefined
  }

  /** Starts threads until `count` serve. A failure goes to onFailure(). */
  grow(count: number): void {
    try {
      while (this.mayGrow(count)) this.start()
    } catch (error) {
      this.#report(error, false)
    }
  }

  /** @throws if the system has no thread to give */
  start(): PoolThread {
    this.#piscina ??= this.#newPiscina()
    const known = this.#piscina.threads
    const stopWords = new Int32Array(new SharedArrayBuffer(8))
    // Piscina's workerData is the same for all threads.
    setEnvironmentData('waymark.stopWords', stopWords)
    setEnvironmentData(SILENT_NOTES_KEY, SILENT_NOTES)
    try {
      // Piscina starts a thread for a task that its load balancer refuses.
      void this.#piscina.run({})
    } finally {
      setEnvironmentData('waymark.stopWords', undefined as never)
      setEnvironmentData(SILENT_NOTES_KEY, undefined as never)
    }
    const worker = this.#piscina.threads.find(one => !known.includes(one)) as Worker
    const thread = new PoolThread(worker, stopWords)
    worker.on('error', error => this.#onFailure(thread, error))
    worker.once('exit', code => {
      this.#living.delete(thread)
      this.#onFailure(thread, new Error(`it has exited with code ${code}`))
    })
    // Piscina counts a thread as ready only after its event, so this must not run within that.
    void thread.loaded.then(() => this.#onLoaded(thread))
    this.serving.add(thread)
    this.#living.add(thread)
    this.#idleTimer ??= clock.setInterval(() => this.#endIdle(), this.#policy.idleMs).unref()
    return thread
  }

  /** The thread that is ready and has the fewest tasks. `loadOf` counts before the tasks. */
  leastBusy(loadOf: (thread: PoolThread) => number = () => 0): PoolThread | undefined {
    let least: PoolThread | undefined
    for (const thread of this.serving) {
      if (!thread.isReady) continue
      least ??= thread
      if ((loadOf(thread) - loadOf(least) || thread.tasks - least.tasks) < 0) least = thread
    }
    return least
  }

  /** A thread begins its tasks in their order. @throws the error of the task or of its thread */
  async run(thread: PoolThread, task: Task, transferList: Transferable[] = []): Promise<Answer> {
    thread.tasks++
    try {
      if (!thread.isReady) await thread.loaded
      if (thread.failure !== undefined) throw thread.failure
      const message = { ...task, [queueOptionsSymbol]: thread.worker }
      return await (this.#piscina as Piscina).run(message, { transferList })
    } catch (error) {
      if (thread.failure !== undefined) await thread.exited
      throw error
    } finally {
      thread.tasks--
      thread.isUsed = true
      this.#endIfDone(thread)
    }
  }

  /** The thread serves no more, and ends after its tasks. */
  end(thread: PoolThread): void {
    this.#dismiss(thread)
    this.#endIfDone(thread)
  }

  /** Resolves when all threads so far have exited. */
  async close(): Promise<void> {
    clock.clear(this.#pause)
    this.#pause = undefined
    for (const thread of this.#living) {
      this.end(thread)
      if (this.#policy.isStoppable) void this.#terminate(thread)
    }
    await Promise.all(Array.from(this.#living, ({ exited }) => exited))
  }

  #newPiscina(): Piscina<object, Answer> {
    const { entry, name = 'default', youngGenerationMb } = this.#policy
    const piscina = new Piscina({
      ...threadOptions(),
      filename: entry.href,
      name,
      minThreads: 0,
      maxThreads: Infinity,
      idleTimeout: Infinity,
      taskQueue: NO_QUEUE,
      loadBalancer: (task, workers) => {
        const wanted = (task[queueOptionsSymbol] as Worker | null)?.threadId
        return workers.find(({ id }) => id === wanted) ?? null
      },
      resourceLimits: { maxYoungGenerationSizeMb: youngGenerationMb },
      recordTiming: false,
      // Ports, files and garbage collections need the thread's event loop between tasks.
      atomics: 'disabled',
    })
    // start() listens for a thread's own error; any other is about an answer after its end.
    piscina.on('error', () => {})
    piscina.on('workerCreate', ({ id }: { id: number }) => {
      for (const thread of this.#living) if (thread.worker.threadId === id) thread.onLoaded()
    })
    return piscina
  }

  #onLoaded(thread: PoolThread): void {
    if (thread.failure !== undefined) return
    thread.isReady = true
    this.#failures = 0
    if (this.serving.has(thread)) this.#policy.onReady?.(thread)
    else this.#endIfDone(thread)
  }

  #onFailure(thread: PoolThread, error: Error): void {
    thread.failure ??= error
    if (this.#dismiss(thread)) this.#report(error, thread.isReady)
  }

  #report(error: unknown, wasReady: boolean): void {
    const policy = this.#policy
    if (!wasReady && policy.pauseMs !== undefined) {
      clock.clear(this.#pause)
      this.#pause = clock.setTimeout(
        () => {
          this.#pause = undefined
          policy.onPauseEnd?.()
        },
        policy.pauseMs(++this.#failures),
      )
    }
    policy.onFailure?.(error, wasReady)
  }

  #endIdle(): void {
    const kept = this.#policy.kept()
    // The oldest threads are the warmest.
    for (const thread of [...this.serving].reverse()) {
      if (!thread.isUsed && thread.tasks === 0 && this.serving.size > kept) this.end(thread)
      thread.isUsed = false
    }
  }

  /** @returns whether it has served until now */
  #dismiss(thread: PoolThread): boolean {
    const hasServed = this.serving.delete(thread)
    if (this.serving.size === 0) {
      clock.clear(this.#idleTimer)
      this.#idleTimer = undefined
    }
    return hasServed
  }

  #endIfDone(thread: PoolThread): void {
    if (thread.tasks > 0 || !thread.isReady || this.serving.has(thread)) return
    void this.#terminate(thread)
  }

  async #terminate(thread: PoolThread): Promise<void> {
    if (thread.failure !== undefined) return
    thread.failure = new Error('it was closed')
    const { worker, stopWords } = thread
    if (this.#policy.isStoppable) {
      Atomics.store(stopWords, 0, 1)
      Atomics.notify(stopWords, 0)
      const isRunning = (): boolean => Atomics.load(stopWords, 1) === 0 && this.#living.has(thread)
      await pollUntil(() => !isRunning(), { everyMs: 1, timeoutMs: STOP_GRACE_MS })
    }
    await worker.terminate()
  }
}
