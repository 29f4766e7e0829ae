/**
 * One set of check threads: a piscina, from their start to their exit. They start together and end
 * together, so piscina never replaces a thread or ends an idle one. It would do that in its own
 * listeners, where a failure is an exception of the host.
 *
 * Invariants
 *  1. Tasks go only to threads that have loaded their modules, so a failed start costs no request.
 *  2. Every task settles. The failure of one thread does not fail the tasks of another.
 *  3. No thread is terminated while it loads its modules, which may leave a descriptor open.
 */
import type { Worker } from 'node:worker_threads'
import { FixedQueue, Piscina } from 'piscina'
import { threadOptions } from 'waymark/internal'
import type { CheckAnswer, CheckTask, RequestToCheck } from './check-task.ts'

/** The views and readers that a thread makes for a batch do not outlive it. */
const YOUNG_GENERATION_MB = 4

export class CheckThreads {
  readonly #piscina: Piscina<CheckTask, CheckAnswer>
  /** Stays empty: see start(). */
  readonly #queue = new FixedQueue()
  readonly #onFailure: (error: unknown) => void
  /** By the id of each thread that is loading: ends the wait for it. */
  readonly #loading = new Map<number, () => void>()
  /** The starts and tasks under way. None rejects. */
  readonly #work = new Set<Promise<void>>()
  readonly #exits: Promise<unknown>[] = []
  readonly #everLent = new WeakSet<ArrayBufferLike>()
  #everLentBytes = 0
  #isStarted = false

  /** @param onFailure a thread has ended or could not start: call end(). It may be called again */
  constructor(onFailure: (error: unknown) => void) {
    this.#onFailure = onFailure
    this.#piscina = new Piscina({
      ...threadOptions(),
      filename: new URL('./check-thread.cjs', import.meta.url).href,
      name: 'check',
      taskQueue: this.#queue,
      minThreads: 0,
      idleTimeout: Infinity,
      // Tasks wait at their thread, which so goes on while the main thread is busy. The memory for
      // Produce requests bounds them.
      concurrentTasksPerWorker: Number.MAX_SAFE_INTEGER,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      recordTiming: false,
      // A garbage collection ends in the thread's event loop.
      atomics: 'disabled',
    })
    // #watch() hears a thread's own error; any other is about an answer that came after its end.
    this.#piscina.on('error', () => {})
    this.#piscina.on('workerCreate', ({ id }: { id: number }) => this.#loading.get(id)?.())
  }

  /** Whether run() may be called, unless onFailure() or end() was. */
  get isReady(): boolean {
    return this.#isStarted && this.#loading.size === 0
  }

  get isBusy(): boolean {
    return this.#work.size > 0
  }

  /** Call it once. A failure goes to onFailure(). */
  start(count: number): void {
    const { options } = this.#piscina
    options.maxThreads = count
    try {
      for (let i = 0; i < count; i++) {
        // Piscina starts a thread for a task that finds none, and throws if it cannot.
        void this.#piscina.run({ requests: [], everLentBytes: 0 })
        this.#watch(this.#piscina.threads[i])
      }
      this.#isStarted = true
    } catch (error) {
      this.#onFailure(error)
    } finally {
      options.maxThreads = 0
      // Nobody waits for these tasks, so they must never be rejected.
      while (this.#queue.size > 0) this.#queue.shift()
    }
  }

  /** @throws Error when its thread fails */
  run(requests: readonly RequestToCheck[]): Promise<CheckAnswer> {
    for (const { memory } of requests) {
      if (!this.#everLent.has(memory)) this.#everLentBytes += memory.byteLength
      this.#everLent.add(memory)
    }
    const running = this.#piscina.run({ requests, everLentBytes: this.#everLentBytes })
    this.#keep(running)
    return running
  }

  /** Ends the threads after their tasks. Resolves when all have exited. */
  async end(): Promise<void> {
    await Promise.all(this.#work)
    await this.#piscina.destroy()
    await Promise.all(this.#exits)
  }

  #watch(worker: Worker): void {
    const { threadId } = worker
    const exit = new Promise(resolve => worker.once('exit', resolve))
    const loaded = new Promise<void>(resolve => {
      this.#loading.set(threadId, () => {
        this.#loading.delete(threadId)
        resolve()
      })
    })
    worker.on('error', this.#onFailure)
    worker.once('exit', code => this.#onFailure(new Error(`it has exited with code ${code}`)))
    this.#exits.push(exit)
    this.#keep(Promise.race([loaded, exit]))
  }

  /** The failure of the work goes to its caller. */
  #keep(work: Promise<unknown>): void {
    const forget = (): void => void this.#work.delete(settled)
    const settled: Promise<void> = work.then(forget, forget)
    this.#work.add(settled)
  }
}
