/**
 * Runs tasks of the I/O pool, and notes how long the bucket lets them wait (health/own-parts.ts).
 */
import { MetastoreError } from '../../codec/errors.ts'
import type { IoResults, IoTask } from '../../shared/bucket/io-tasks.ts'
import { clock } from '../../shared/clock.ts'
import type { IoPool, IoRunner } from './io-pool.ts'
import { priorityOf } from './io-work.ts'

export class WatchedIo implements IoRunner {
  readonly unwatched: IoRunner
  /** As the function of IoPool.busyMeter(). */
  readonly busyThreads: () => number
  /** The tasks under way, oldest first. */
  readonly #underWay = new Set<{ readonly sinceMs: number }>()
  /** The longest time of a task that has ended since forget(); a failure counts as endless. */
  #longestMs = 0

  constructor(io: IoRunner & Partial<Pick<IoPool, 'busyMeter'>>) {
    this.unwatched = io
    this.busyThreads = io.busyMeter?.() ?? (() => 0)
  }

  run<T extends IoTask>(task: T): Promise<IoResults[T['type']]> {
    const result = this.unwatched.run(task)
    // Upkeep takes long, and waits for all other work.
    if (priorityOf(task) === 'upkeep') return result
    const begun = { sinceMs: clock.monotonicMs() }
    this.#underWay.add(begun)
    const ended = (isFailed: boolean): void => {
      this.#underWay.delete(begun)
      const tookMs = isFailed ? Number.POSITIVE_INFINITY : clock.monotonicMs() - begun.sinceMs
      this.#longestMs = Math.max(this.#longestMs, tookMs)
    }
    result.then(
      () => ended(false),
      (error: unknown) => ended(error instanceof MetastoreError && error.code === 'UNAVAILABLE'),
    )
    return result
  }

  /** The longest wait of a task that is under way, or that has ended since forget(). */
  get worstMs(): number {
    if (this.#underWay.size === 0) return this.#longestMs
    const [oldest] = this.#underWay
    return Math.max(this.#longestMs, clock.monotonicMs() - oldest.sinceMs)
  }

  forget(): void {
    this.#longestMs = 0
  }
}
