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
/** A throttled upload of this age has failed several times in a row. */
const OLD_MS = 2000
/** The store's longest backoff. After such a calm, an old upload is slow for another reason. */
const BACKOFF_MS_MAX = 5000

export class UploadInterval {
  readonly #usualMs: number
  readonly #bucket: Pick<BucketLoad, 'throttledPuts'> | undefined
  #ms: number
  #throttledPuts: number
  #calmIntervals = 0
  /** The uploads and awaited tails under way, the oldest first. */
  readonly #uploads = new Set<{ readonly begunAt: number }>()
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

  /**
   * Whether an object must wait for an old upload of any shard or topic. A throttled put retries
   * ever more rarely, so new ones would take all that the bucket allows.
   * @param sinceMs when the object began to wait. Later uploads do not count, so it cannot starve.
   */
  mustYield(sinceMs: number): boolean {
    if (!this.isStretched || this.#calmIntervals * this.#ms > BACKOFF_MS_MAX) return false
    const [oldest] = this.#uploads
    return oldest !== undefined && oldest.begunAt < Math.min(sinceMs, clock.monotonicMs() - OLD_MS)
  }

  /** An upload, or a wait for a tail, begins. @returns the function to call at its end */
  begin(): () => void {
    const upload = { begunAt: clock.monotonicMs() }
    this.#uploads.add(upload)
    return () => this.#uploads.delete(upload)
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
