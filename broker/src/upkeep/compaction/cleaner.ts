/** The cleaner's thread as the main thread sees it: it starts with a task, and ends when idle. */
import { Worker } from 'node:worker_threads'
import { clock, type Timer, threadOptions } from 'waymark/internal'
import { type Answer, memoryOf, type Task } from './tasks.ts'

/** The views and digests that the thread makes for a record do not outlive it. */
const YOUNG_GENERATION_MB = 4

interface Thread {
  readonly worker: Worker
  /** The tasks under way. The thread answers them in their order. */
  readonly waiting: { resolve(answer: Answer): void; reject(error: Error): void }[]
  readonly ended: Promise<unknown>
}

export class Cleaner {
  readonly #idleMs: number
  #thread: Thread | undefined
  #timer: Timer | undefined
  /** Resolves when all threads have ended that were told to. */
  #stopped: Promise<unknown> = Promise.resolve()

  constructor(idleMs: number) {
    this.#idleMs = idleMs
  }

  /** Starts the thread before its first task. */
  start(): void {
    this.#thread ??= this.#newThread()
    this.#closeWhenIdle()
  }

  /**
   * Transfers the task's memory to the thread.
   * @throws Error when the thread dies; the next task gets a new one
   */
  run<T extends Task>(task: T): Promise<Answer<T>> {
    return new Promise((resolve, reject) => {
      this.#thread ??= this.#newThread()
      this.#thread.worker.postMessage(task, [task.keys, ...memoryOf(task)])
      this.#thread.waiting.push({ resolve, reject })
      clock.clear(this.#timer)
    })
  }

  /** Ends the thread, after the tasks under way. */
  async close(): Promise<void> {
    clock.clear(this.#timer)
    // A thread that is terminated while it loads a module may leave a descriptor open.
    this.#thread?.worker.postMessage(null)
    const [before, ended] = [this.#stopped, this.#thread?.ended]
    this.#thread = undefined
    this.#stopped = before.then(() => ended)
    await this.#stopped
  }

  #closeWhenIdle(): void {
    clock.clear(this.#timer)
    if (this.#thread?.waiting.length !== 0) return
    this.#timer = clock.setTimeout(() => void this.close(), this.#idleMs).unref()
  }

  #newThread(): Thread {
    const worker = new Worker(new URL('./cleaner-thread.cjs', import.meta.url), {
      ...threadOptions(),
      name: 'waymark-cleaner',
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
    })
    const waiting: Thread['waiting'] = []
    let cause: Error | undefined
    worker.on('error', error => {
      cause ??= error
    })
    worker.on('message', answer => {
      waiting.shift()?.resolve(answer)
      this.#closeWhenIdle()
    })
    worker.once('exit', code => {
      if (this.#thread?.worker === worker) this.#thread = undefined
      const message = `the thread of compaction has ended: ${cause?.message ?? `exit code ${code}`}`
      for (const { reject } of waiting.splice(0)) reject(new Error(message, { cause }))
    })
    return { worker, waiting, ended: new Promise(resolve => worker.once('exit', resolve)) }
  }
}
