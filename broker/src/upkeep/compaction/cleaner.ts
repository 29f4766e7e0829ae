/** The cleaner's thread as the main thread sees it: it starts with a task, and ends when idle. */
import { Worker } from 'node:worker_threads'
import { clock, type Timer, threadOptions } from 'waymark/internal'
import { type Answer, memoryOf, type Task } from './tasks.ts'

/** The views and digests that the thread makes for a record do not outlive it. */
const YOUNG_GENERATION_MB = 4

interface Thread {
  readonly worker: Worker
  /** Resolves with the cause of its end. */
  readonly ended: Promise<Error>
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

  /**
   * Transfers the task's memory to the thread. One task may be under way at a time.
   * @throws Error when the thread dies; the next task gets a new one
   */
  async run<T extends Task>(task: T): Promise<Answer<T>> {
    clock.clear(this.#timer)
    this.#thread ??= this.#start()
    try {
      return await answerOf(this.#thread, task)
    } finally {
      this.#timer = clock.setTimeout(() => void this.close(), this.#idleMs).unref()
    }
  }

  /** Ends the thread, after the task under way. */
  async close(): Promise<void> {
    clock.clear(this.#timer)
    // A thread that is terminated while it loads a module may leave a descriptor open.
    this.#thread?.worker.postMessage(null)
    const [before, ended] = [this.#stopped, this.#thread?.ended]
    this.#thread = undefined
    this.#stopped = before.then(() => ended)
    await this.#stopped
  }

  #start(): Thread {
    const worker = new Worker(new URL('./cleaner-thread.cjs', import.meta.url), {
      ...threadOptions(),
      name: 'waymark-cleaner',
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
    })
    let cause: Error | undefined
    worker.on('error', error => {
      cause ??= error
    })
    const ended = new Promise<Error>(resolve => {
      worker.once('exit', code => {
        if (this.#thread?.worker === worker) this.#thread = undefined
        resolve(cause ?? new Error(`exit code ${code}`))
      })
    })
    return { worker, ended }
  }
}

function answerOf<T extends Task>({ worker, ended }: Thread, task: T): Promise<Answer<T>> {
  return new Promise((resolve, reject) => {
    const onExit = async (): Promise<void> => {
      const cause = await ended
      reject(new Error(`the thread of compaction has ended: ${cause.message}`, { cause }))
    }
    worker.postMessage(task, [task.keys, ...memoryOf(task)])
    worker.once('exit', onExit).once('message', answer => {
      worker.off('exit', onExit)
      resolve(answer)
    })
  })
}
