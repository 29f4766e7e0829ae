/**
 * The time for which batches gather before their upload. It grows while the bucket throttles puts,
 * and then also lasts until the uploads before it have ended. So fewer and larger objects carry the
 * same bytes. A slow upload alone changes nothing: the batches behind a straggler would only wait
 * longer.
 */
import type { BucketLoad } from 'waymark'
import { clock } from 'waymark/internal'

/** Clients have few requests in flight, so the interval grows at most to this, or to its double. */
const STRETCHED_MS_MAX = 1000
/** A shorter interval grows as if it had this length. */
const STEP_MS_MIN = 50
/** One throttled put undoes the shrinking of ten intervals, so about a tenth is throttled. */
const GROWTH = 1.2
const SHRINKING = 0.98
/** The retries of one burst must not count as a lasting limit. */
const COUNTED_MAX = 2
/** After so many intervals without a throttled put, the limit has probably gone. */
const CALM_INTERVALS = 16
const CALM_SHRINKING = 0.75

export class UploadInterval {
  readonly #usualMs: number
  readonly #bucket: Pick<BucketLoad, 'throttledPuts'> | undefined
  #ms: number
  #throttledPuts: number
  #calmIntervals = 0
  #lookedAt: number = clock.monotonicMs()

  constructor(usualMs: number, bucket?: Pick<BucketLoad, 'throttledPuts'>) {
    this.#usualMs = usualMs
    this.#ms = usualMs
    this.#bucket = bucket
    this.#throttledPuts = bucket?.throttledPuts ?? 0
  }

  /** Whether the next upload waits for those under way, whose retries compete with it. */
  get isStretched(): boolean {
    return this.ms > this.#usualMs
  }

  get ms(): number {
    const throttledPuts = this.#bucket?.throttledPuts ?? 0
    if (throttledPuts === this.#throttledPuts && this.#ms === this.#usualMs) return this.#ms
    const now = clock.monotonicMs()
    const stepMs = Math.max(STEP_MS_MIN, this.#ms)
    const intervals = Math.floor((now - this.#lookedAt) / stepMs)
    if (intervals === 0) return this.#ms
    const count = Math.min(COUNTED_MAX, (throttledPuts - this.#throttledPuts) >>> 0)
    this.#lookedAt = now
    this.#throttledPuts = throttledPuts
    this.#calmIntervals = count > 0 ? 0 : this.#calmIntervals + intervals
    const shrinking = this.#calmIntervals > CALM_INTERVALS ? CALM_SHRINKING : SHRINKING
    const ms = count > 0 ? stepMs * GROWTH ** count : this.#ms * shrinking ** intervals
    const longestMs = Math.max(STRETCHED_MS_MAX, 2 * this.#usualMs)
    this.#ms = ms < this.#usualMs + 1 ? this.#usualMs : Math.min(longestMs, ms)
    return this.#ms
  }
}
