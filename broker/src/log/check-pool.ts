/**
 * Gives requests to the check threads. These start at the first need, and end when they are idle or
 * one has failed. While none is ready the main thread checks, so nothing waits for a start.
 */
import type { Logger } from 'waymark'
import { clock, microtask, type Timer } from 'waymark/internal'
import type { Counts } from '../metrics/counts.ts'
import type { RequestToCheck, Verdicts } from './check-task.ts'
import { CheckThreads } from './check-threads.ts'

/** The requests of a turn share a task until it has so many bytes. */
const TASK_BYTES = 256 * 1024
/** Threads that have had no task for one or two of these times end. */
const IDLE_MS = 10_000
/** The pause after a start that has failed. */
const PAUSE_MS = 10_000

/** A request that a thread checks. Exactly one of its functions is called, and not within add(). */
export interface Checking {
  readonly request: RequestToCheck
  onVerdicts(verdicts: Verdicts): void
  onFailure(error: Error): void
}

export class CheckPool {
  readonly #size: number
  readonly #counts: Counts
  readonly #logger: Logger
  #threads: CheckThreads | undefined
  #idleTimer: Timer | undefined
  #isUsed = false
  /** No threads start before this time of clock.monotonicMs(). */
  #pausedUntil = Number.NEGATIVE_INFINITY
  /** The requests of the next task. */
  #gathered: Checking[] = []
  #gatheredBytes = 0
  /** Resolves when all threads have exited that were told to. */
  #ended: Promise<unknown> = Promise.resolve()

  constructor(size: number, counts: Counts, logger: Logger) {
    this.#size = size
    this.#counts = counts
    this.#logger = logger
  }

  /** Whether add() may be called now. If there are no threads, it starts them. */
  isReady(): boolean {
    if (this.#threads === undefined && this.#size > 0) this.#start()
    return this.#threads?.isReady ?? false
  }

  add(checking: Checking): void {
    this.#gathered.push(checking)
    this.#gatheredBytes += checking.request.memory.byteLength
    if (this.#gatheredBytes >= TASK_BYTES) this.#send()
    else if (this.#gathered.length === 1) clock.setImmediate(this.#send)
  }

  /** Resolves when all requests have their verdicts, and all threads have exited. */
  async close(): Promise<void> {
    this.#pausedUntil = Number.POSITIVE_INFINITY
    this.#send()
    this.#retire()
    await this.#ended
  }

  readonly #send = (): void => {
    const task = this.#gathered
    if (task.length === 0) return
    this.#gathered = []
    this.#gatheredBytes = 0
    this.#isUsed = true
    if (this.#threads?.isReady !== true) {
      // The threads have gone within this turn, so the main thread checks.
      for (const checking of task) microtask(() => checking.onVerdicts([]))
      return
    }
    this.#threads.run(task.map(({ request }) => request)).then(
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

  #start(): void {
    if (clock.monotonicMs() < this.#pausedUntil) return
    const threads: CheckThreads = new CheckThreads(err => {
      if (this.#threads !== threads) return
      const { isReady } = threads
      this.#retire()
      if (!isReady) this.#pausedUntil = clock.monotonicMs() + PAUSE_MS
      this.#logger.warn({ err }, `a check thread ${isReady ? 'has ended' : 'could not start'}`)
    })
    this.#threads = threads
    this.#idleTimer = clock.setInterval(() => this.#retireIfIdle(), IDLE_MS).unref()
    threads.start(this.#size)
  }

  #retireIfIdle(): void {
    if (!this.#isUsed && !this.#threads?.isBusy) this.#retire()
    this.#isUsed = false
  }

  #retire(): void {
    clock.clear(this.#idleTimer)
    const [before, ended] = [this.#ended, this.#threads?.end()]
    this.#threads = undefined
    this.#ended = before.then(() => ended)
  }
}
