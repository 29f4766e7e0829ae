/** The cleaner's thread as the main thread sees it: it starts with a map, and ends when idle. */
import { Worker } from 'node:worker_threads'
import { clock, type Timer, threadOptions } from 'waymark/internal'
import type { MapSize } from './key-map.ts'
import { type Answer, memoryOf, type Order, type Task } from './tasks.ts'

/** The views and digests that the thread makes for a record do not outlive it. */
const YOUNG_GENERATION_MB = 4

/** A map of keys in the thread. It ends with that thread, so no task meets an emptied map. */
export interface OpenMap {
  /** Transfers the task's memory to the thread. @throws Error when the thread has ended */
  run<T extends Task>(task: T): Promise<Answer<T>>
  close(): void
}

class Thread {
  readonly ended: Promise<void>
  /** Why the thread takes no more tasks. */
  failure: Error | undefined
  readonly #worker: Worker
  /** The tasks under way. The thread answers them in their order. */
  readonly #waiting: { resolve(answer: Answer): void; reject(error: Error): void }[] = []

  constructor() {
    this.#worker = new Worker(new URL('./cleaner-thread.cjs', import.meta.url), {
      ...threadOptions(),
      name: 'waymark-cleaner',
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
    })
    this.#worker.on('error', cause => this.#fail(cause.message, cause))
    this.#worker.on('message', answer => this.#waiting.shift()?.resolve(answer))
    this.ended = new Promise(resolve => {
      this.#worker.once('exit', code => {
        const failure = this.#fail(`exit code ${code}`)
        for (const { reject } of this.#waiting.splice(0)) reject(failure)
        resolve()
      })
    })
  }

  #fail(reason: string, cause?: Error): Error {
    this.failure ??= new Error(`the thread of compaction has ended: ${reason}`, { cause })
    return this.failure
  }

  tell(order: Order, memory: ArrayBuffer[] = []): void {
    this.#worker.postMessage(order, memory)
  }

  run<T extends Task>(mapId: number, task: T): Promise<Answer<T>> {
    return new Promise((resolve, reject) => {
      if (this.failure !== undefined) return reject(this.failure)
      this.tell({ ...task, mapId }, memoryOf(task))
      this.#waiting.push({ resolve, reject })
    })
  }

  /** Ends the thread, after the tasks under way. */
  close(): Promise<void> {
    this.#fail('it was closed')
    // A thread that is terminated while it loads a module may leave a descriptor open.
    this.tell(null)
    return this.ended
  }
}

export class Cleaner {
  readonly #idleMs: number
  #thread: Thread | undefined
  #timer: Timer | undefined
  #lastMapId = 0
  #openMaps = 0
  /** Resolves when all threads have ended that were told to. */
  #stopped: Promise<unknown> = Promise.resolve()

  constructor(idleMs: number) {
    this.#idleMs = idleMs
  }

  /** Starts the thread before its first map. */
  start(): void {
    this.#livingThread()
    this.#closeWhenIdle()
  }

  open(size: MapSize): OpenMap {
    const thread = this.#livingThread()
    const mapId = ++this.#lastMapId
    this.#openMaps++
    clock.clear(this.#timer)
    thread.tell({ kind: 'open', mapId, ...size })
    return {
      run: task => thread.run(mapId, task),
      close: () => {
        thread.tell({ kind: 'forget', mapId })
        this.#openMaps--
        this.#closeWhenIdle()
      },
    }
  }

  /** Ends the thread, after the tasks under way. */
  async close(): Promise<void> {
    clock.clear(this.#timer)
    const [before, ended] = [this.#stopped, this.#thread?.close()]
    this.#thread = undefined
    this.#stopped = before.then(() => ended)
    await this.#stopped
  }

  #closeWhenIdle(): void {
    clock.clear(this.#timer)
    if (this.#thread === undefined || this.#openMaps > 0) return
    this.#timer = clock.setTimeout(() => void this.close(), this.#idleMs).unref()
  }

  #livingThread(): Thread {
    if (this.#thread === undefined || this.#thread.failure) this.#thread = new Thread()
    return this.#thread
  }
}
