/** A histogram of times in plain numbers, so that a request pays for no labels or lookups. */
import { clock } from 'waymark/internal'

/** The upper bounds of the buckets: a Heartbeat takes microseconds, a JoinGroup up to minutes. */
export const BOUNDS_MS: readonly number[] = [
  0.25, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 10_000, 60_000,
]

export class Durations {
  /** The times in each bucket, without those of lower ones. The last bucket has no bound. */
  readonly buckets: Float64Array = new Float64Array(BOUNDS_MS.length + 1)
  sumMs = 0

  /** Adds the time that has passed. @returns now; both by clock.monotonicMs() */
  addSince(begunAt: number): number {
    const now = clock.monotonicMs()
    const ms = now - begunAt
    let bucket = 0
    while (bucket < BOUNDS_MS.length && ms > BOUNDS_MS[bucket]) bucket++
    this.buckets[bucket]++
    this.sumMs += ms
    return now
  }
}
