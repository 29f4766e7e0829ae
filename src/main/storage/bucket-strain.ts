/** Tells from the store's counts (bucket-signs.ts) whether the bucket is at a limit now. */
import type { BucketSigns } from '../../shared/bucket/bucket-signs.ts'
import { clock } from '../../shared/clock.ts'

/** Strain has passed after this time without a sign of it. */
export const CALM_MS = 10_000
/** S3 throttles a request now and then, far below any limit. */
const THROTTLINGS_MIN = 3
/** The rate of clients is taken from so many of their transfers. */
const CLIENT_ENDS = 16

export class BucketStrain {
  readonly #signs: BucketSigns | undefined
  #seenThrottled = 0
  #seenOverloads = 0
  /** The last times at which that count has grown, the oldest first. */
  readonly #throttledAtMs = Array<number>(THROTTLINGS_MIN).fill(Number.NEGATIVE_INFINITY)
  #overloadedAtMs = Number.NEGATIVE_INFINITY
  readonly #clientEndsAtMs = Array<number>(CLIENT_ENDS).fill(Number.NEGATIVE_INFINITY)

  constructor(signs: BucketSigns | undefined) {
    this.#signs = signs
  }

  get throttledRequests(): number {
    return this.#signs?.throttledRequests ?? 0
  }

  /** The bucket keeps throttling requests. */
  get isThrottling(): boolean {
    return clock.monotonicMs() - this.#throttledAtMs[0] < CALM_MS
  }

  /** A broker refuses writes, because the bucket is behind. */
  get isOverloaded(): boolean {
    return clock.monotonicMs() - this.#overloadedAtMs < CALM_MS
  }

  /** The mean time between the recent transfers of clients, which shows the size of a limit. */
  get clientGapMs(): number {
    return (clock.monotonicMs() - this.#clientEndsAtMs[0]) / CLIENT_ENDS
  }

  /** A put or get of a client has ended. */
  noteClient(): void {
    this.#clientEndsAtMs.shift()
    this.#clientEndsAtMs.push(clock.monotonicMs())
    this.look()
  }

  /** The counts have no times, so call it with each transfer. */
  look(): void {
    const throttled = this.throttledRequests
    const overloads = this.#signs?.overloads ?? 0
    if (throttled !== this.#seenThrottled) {
      this.#throttledAtMs.shift()
      this.#throttledAtMs.push(clock.monotonicMs())
    }
    if (overloads !== this.#seenOverloads) this.#overloadedAtMs = clock.monotonicMs()
    this.#seenThrottled = throttled
    this.#seenOverloads = overloads
  }
}
