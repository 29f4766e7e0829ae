/**
 * One thread of the I/O pool, from its start to its exit. Piscina carries its tasks and answers.
 *
 * Each thread has a piscina of its own. One for all would start threads inside its own listeners,
 * where a failure is an exception of the host; keep tasks for ever after a start has failed; and
 * end idle threads by the global timers, at any point of their work.
 */

import type { Transferable, Worker } from 'node:worker_threads'
import { Piscina } from 'piscina'
import type { IoAnswer, IoRequest, IoTask } from '../../shared/bucket/io-tasks.ts'
import { clock, sleep } from '../../shared/clock.ts'
import type { IoStopWords } from '../../shared/threads/worker-data.ts'
import { threadOptions } from './thread-options.ts'

/** How long a thread may take to stop: it may hang in a file system. */
const STOP_GRACE_MS = 2_000
/** Has a thread collect what its tasks leave behind before it is much. */
const YOUNG_GENERATION_MB = 12
/** Tasks on small files and on names. */
const LIGHT_TASKS: ReadonlySet<string> = new Set<IoTask['type']>([
  ...(['reach', 'probe', 'recheck', 'read', 'keys', 'newestNames', 'tailReach'] as const),
  ...(['create', 'overwrite', 'replace', 'moveCommitted'] as const),
])
const LIGHT_TAIL_BYTES_MAX = 64 * 1024

/** Whether the task only waits for the bucket, and hardly uses its thread. */
function isLight(task: IoTask): boolean {
  if (task.type === 'putTail') return task.batches.buffer.byteLength <= LIGHT_TAIL_BYTES_MAX
  return LIGHT_TASKS.has(task.type)
}

/** Whether a parked request of a worker waits for the task. */
export function isFetch({ type }: IoTask): boolean {
  return type === 'fetchBlocks' || type === 'openTable'
}

export interface IoThreadEvents {
  /** It has loaded its modules, and takes tasks. */
  onReady(): void
  /** It has ended, or could not start, without a call of end(). */
  onFailure(error: Error): void
}

export class IoThread {
  readonly worker: Worker
  readonly exited: Promise<void>
  readonly #piscina: Piscina
  readonly #stopWords: IoStopWords = new Int32Array(new SharedArrayBuffer(8))
  readonly #tasksMax: number
  /** Its tasks that are not light. */
  #heavyTasks = 0
  #isOver = false
  isReady = false
  /** Tasks that it has not answered, and the fetches among them. */
  tasks = 0
  #fetches = 0

  /** @throws when the system has no thread left */
  constructor(tasksMax: number, events: IoThreadEvents) {
    this.#tasksMax = tasksMax
    this.#piscina = new Piscina({
      ...threadOptions(),
      filename: new URL('../../workers/io-thread.cjs', import.meta.url).href,
      minThreads: 1,
      maxThreads: 1,
      idleTimeout: Infinity,
      workerData: this.#stopWords,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      // The pool counts its fetches by itself.
      concurrentTasksPerWorker: Number.MAX_SAFE_INTEGER,
      recordTiming: false,
      // Tasks wait for ports and files: the thread's event loop has to run between them.
      atomics: 'disabled',
    })
    // Else piscina replaces the thread when it exits.
    this.#piscina.options.minThreads = 0
    // The thread's own error, or an answer that came after its end.
    this.#piscina.on('error', () => {})
    const fail = (error: Error): void => {
      if (this.#isOver) return
      this.#isOver = true
      events.onFailure(error)
    }
    const [worker] = this.#piscina.threads
    this.worker = worker
    worker.on('error', fail)
    this.exited = new Promise(resolve => {
      worker.once('exit', code => {
        fail(new Error(`it has exited with code ${code}`))
        resolve()
      })
    })
    // Piscina's only message on this channel.
    worker.once('message', () => {
      this.isReady = true
      if (!this.#isOver) events.onReady()
    })
  }

  /** The tasks that count against `tasksMax`. */
  get otherTasks(): number {
    return this.tasks - this.#fetches
  }

  /** Whether it has room for the task, and another thread would gain nothing. */
  isFreeFor(task: IoTask): boolean {
    return this.tasks < this.#tasksMax && (this.#heavyTasks === 0 || isLight(task))
  }

  /** Only while it is ready, and has room for the task. */
  async run(request: IoRequest, transferList: Transferable[]): Promise<IoAnswer> {
    const heavy = isLight(request.task) ? 0 : 1
    const fetches = isFetch(request.task) ? 1 : 0
    this.tasks++
    this.#fetches += fetches
    this.#heavyTasks += heavy
    try {
      return await this.#piscina.run(request, { transferList })
    } finally {
      this.tasks--
      this.#fetches -= fetches
      this.#heavyTasks -= heavy
    }
  }

  /** Its tasks fail. It first stops where no file is being opened (workers/io-thread.cts). */
  async end(): Promise<void> {
    this.#isOver = true
    Atomics.store(this.#stopWords, 0, 1)
    Atomics.notify(this.#stopWords, 0)
    const endsAt = clock.monotonicMs() + STOP_GRACE_MS
    // A thread that has exited has the id -1.
    const isRunning = (): boolean => this.#stopWords[1] === 0 && this.worker.threadId !== -1
    while (isRunning() && clock.monotonicMs() < endsAt) await sleep(1)
    await this.#piscina.destroy()
  }
}
