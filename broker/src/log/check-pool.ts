/**
 * Gives requests to the check threads. These start at the first need, and end when all are idle.
 * While none is ready the main thread checks what it can, so no request fails with a start.
 */
import type { Logger } from 'waymark'
import { clock, type LoanCounter, microtask, ThreadPool } from 'waymark/internal'
import type { Counts } from '../metrics/counts.ts'
import type { CheckAnswer, CheckTask, RequestToCheck, Verdicts } from './check-task.ts'

/** The module of the check threads, and of the thread for long work. */
export const CHECK_THREAD: URL = new URL('./check-thread.cjs', import.meta.url)

/** The requests of a turn share a task until it has so many bytes. */
const TASK_BYTES = 256 * 1024
const IDLE_MS = 10_000
/** The pause after a start that has failed. */
const PAUSE_MS = 10_000

/** A request that a thread checks. Exactly one of its functions is called, and not within add(). */
export interface Checking {
  readonly request: RequestToCheck
  /** @param verdicts undefined: the request is long work */
  onVerdicts(verdicts: Verdicts | undefined): void
  onFailure(error: Error): void
}

export class CheckPool {
  #size: number
  readonly #loans: LoanCounter
  readonly #counts: Counts
  readonly #threads: ThreadPool<CheckTask, CheckAnswer>
  #isUsed = false
  /** The requests of the next task. */
  #gathered: Checking[] = []
  #gatheredBytes = 0

  constructor(size: number, loans: LoanCounter, counts: Counts, logger: Logger) {
    this.#size = size
    this.#loans = loans
    this.#counts = counts
    this.#threads = new ThreadPool({
      entry: CHECK_THREAD,
      name: 'check',
      // The views and readers that a thread makes for a batch do not outlive it.
      youngGenerationMb: 4,
      idleMs: IDLE_MS,
      kept: () => {
        const kept = this.#isUsed ? size : 0
        this.#isUsed = false
        return kept
      },
      pauseMs: () => PAUSE_MS,
      onFailure: (err, wasReady) =>
        logger.warn({ err }, `a check thread ${wasReady ? 'has ended' : 'could not start'}`),
    })
  }

  /** The most threads that it has. */
  get size(): number {
    return this.#size
  }

  /** Whether add() may be called now. It starts the threads that are lacking. */
  isReady(): boolean {
    this.#threads.grow(this.#size)
    return this.#threads.leastBusy() !== undefined
  }

  add(checking: Checking): void {
    this.#loans.count(checking.request.memory)
    this.#gathered.push(checking)
    this.#gatheredBytes += checking.request.memory.byteLength
    if (this.#gatheredBytes >= TASK_BYTES) this.#send()
    else if (this.#gathered.length === 1) clock.setImmediate(this.#send)
  }

  /** Resolves when all requests have their verdicts, and all threads have exited. */
  close(): Promise<void> {
    this.#size = 0
    this.#send()
    return this.#threads.close()
  }

  /**
   * Tasks wait at their thread, which so goes on while the main thread is busy. The memory for
   * Produce requests bounds them.
   */
  readonly #send = (): void => {
    const task = this.#gathered
    if (task.length === 0) return
    this.#gathered = []
    this.#gatheredBytes = 0
    this.#isUsed = true
    const thread = this.#threads.leastBusy()
    if (thread === undefined) {
      // The threads have gone within this turn, so the requests become long work.
      for (const checking of task) microtask(() => checking.onVerdicts(undefined))
      return
    }
    const requests = task.map(({ request }) => request)
    this.#threads.run(thread, { requests, everLentBytes: this.#loans.everLentBytes }).then(
      ({ verdicts, busyMs }) => {
        this.#counts.checkMs.pool += busyMs
        for (const [i, checking] of task.entries()) checking.onVerdicts(verdicts[i])
      },
      cause => {
        const error = new Error(`a check thread has failed: ${cause?.message}`, { cause })
        for (const checking of task) checking.onFailure(error)
      },
    )
  }
}
