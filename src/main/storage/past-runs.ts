/**
 * Tells which periodic duties are overdue when a node opens. Timers begin anew in each process, so
 * a process that always ends before its first one would never do the duty.
 *
 * No time of a duty is stored. Instead the time since the cluster's creation is divided into
 * intervals, and a duty is overdue at the first opening in each. However often a node restarts, it
 * thus does a duty at most once more in an interval than its timers ask for.
 */
import { clock } from '../../shared/clock.ts'

export class PastRuns {
  readonly #createdAt: number
  readonly #previousOpenedAt: number

  /**
   * Both times are milliseconds since 1970.
   * @param createdAt of the cluster
   * @param previousOpenedAt undefined: this is the node's first opening
   */
  constructor(createdAt: number, previousOpenedAt: number | undefined) {
    this.#createdAt = createdAt
    this.#previousOpenedAt = previousOpenedAt ?? createdAt
  }

  /** Whether another interval has begun since the previous opening, or the clock was set back. */
  isOverdue(intervalMs: number): boolean {
    // Another member's clock may have been ahead at the creation.
    const intervalOf = (time: number): number =>
      Math.floor(Math.max(0, time - this.#createdAt) / intervalMs)
    return intervalOf(clock.wallMs()) !== intervalOf(this.#previousOpenedAt)
  }

  /**
   * The time from which the rows in a shard's log count, because log entries have no time: that of
   * its newest manifest, or else the cluster's creation. By the monotonic clock, and at most now.
   */
  unflushedSince(manifest: { readonly createdAt: number } | null): number {
    const ageMs = clock.wallMs() - (manifest?.createdAt ?? this.#createdAt)
    return clock.monotonicMs() - Math.max(0, ageMs)
  }
}
