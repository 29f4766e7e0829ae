/**
 * Lets the puts or the gets of upkeep give way to those of clients, with which they share the link
 * and the bucket's limit on requests. Upkeep has a window of places (placesOfRead), as TCP has one
 * of bytes. Strain halves it: clients are late (client-delays.ts), or the bucket throttles. At the
 * smallest window, upkeep rests after each transfer. Clients never wait here.
 *
 * Invariants
 *  1. Nothing starves. Transfers begin in their order, one may always run, and a rest ends after
 *     REST_RATIO times the last transfer's time, within the limits below.
 *  2. A rest for late clients ends when they are timely again, so upkeep gets what they leave.
 *  3. After CALM_MS without strain, the window has room beside a transfer that hangs. Without
 *     clients, it then has no limit.
 */
import { clock, type Timer } from '../../shared/clock.ts'
import { placesOfRead } from '../threads/io-places.ts'
import { ClientDelays, type Transfer } from './client-delays.ts'
import { WaitingLine, type Withdrawable } from './waiting-line.ts'

/** A transfer cannot be called back, so the window begins small. */
const FIRST_PLACES = 2
/** The smallest windows. Late clients lack bandwidth, of which small transfers take little. */
const LATE_PLACES = 1
const THROTTLED_PLACES = placesOfRead(0)
const REST_RATIO = 7
const REST_MS_MIN = 250
const REST_MS_MAX = 30_000
const CALM_MS = 10_000
/** Waiting transfers look so often whether the strain or the clients have gone. */
const LOOK_MS = 1000
const NEVER = Number.NEGATIVE_INFINITY

export class UpkeepPace {
  readonly #throttledRequests: () => number
  readonly #delays = new ClientDelays()
  /** The places that each waiting transfer needs. */
  readonly #waiting = new WaitingLine<number>()
  #window = FIRST_PLACES
  #taken = 0
  #clientCount = 0
  #seenThrottled = 0
  #areClientsLate = false
  #rest = { untilMs: NEVER, isThrottled: false }
  #clientEndedAtMs = NEVER
  #upkeepEndedAtMs = NEVER
  #strainedAtMs = NEVER
  #halvedAtMs = NEVER
  #timer: Timer | undefined
  #isEnded = false

  /** @param throttledRequests counts those of the whole store */
  constructor(throttledRequests: () => number) {
    this.#throttledRequests = throttledRequests
  }

  /** Runs a client's transfer at once, and notes its time. */
  async ofClient<T>(sizeBytes: number, work: () => Promise<T>): Promise<T> {
    const begunAtMs = clock.monotonicMs()
    this.#clientCount++
    try {
      const result = await work()
      this.#noteClient({ tookMs: clock.monotonicMs() - begunAtMs, sizeBytes }, begunAtMs)
      return result
    } finally {
      this.#clientCount--
      this.#clientEndedAtMs = clock.monotonicMs()
    }
  }

  /** @param call if it ends while the transfer waits, `work` is never called */
  async ofUpkeep<T>(sizeBytes: number, work: () => Promise<T>, call?: Withdrawable): Promise<T> {
    const places = placesOfRead(sizeBytes)
    if (this.#isIdle) this.#seenThrottled = this.#throttledRequests()
    if (this.#waiting.length === 0 && this.#hasRoom) this.#take(places)
    else {
      const turn = this.#waiting.wait(places, call)
      this.#beginWaiting()
      await turn
    }
    const begunAtMs = clock.monotonicMs()
    try {
      return await work()
    } finally {
      this.#noteUpkeep(places, begunAtMs)
      this.#taken -= places
      this.#upkeepEndedAtMs = clock.monotonicMs()
      this.#beginWaiting()
    }
  }

  /** Lets all transfers go, because the store is closing and waits for them. */
  end(): void {
    this.#isEnded = true
    this.#beginWaiting()
  }

  get #isCalm(): boolean {
    return clock.monotonicMs() - this.#strainedAtMs >= CALM_MS
  }

  get #isResting(): boolean {
    return clock.monotonicMs() < this.#rest.untilMs && !this.#isCalm
  }

  get #isIdle(): boolean {
    return this.#taken === 0 && this.#waiting.length === 0 && !this.#isResting
  }

  get #pauseMs(): number {
    return this.#taken > 0 ? 0 : clock.monotonicMs() - this.#upkeepEndedAtMs
  }

  get #placesMax(): number {
    if (!this.#isCalm) return this.#window
    const hasClients =
      this.#clientCount > 0 || clock.monotonicMs() - this.#clientEndedAtMs < CALM_MS
    return hasClients ? Math.max(this.#window, FIRST_PLACES) : Number.POSITIVE_INFINITY
  }

  get #hasRoom(): boolean {
    return this.#isEnded || (!this.#isResting && this.#taken < this.#placesMax)
  }

  #take(places: number): void {
    if (this.#taken === 0) this.#delays.settle(this.#pauseMs)
    this.#taken += places
  }

  #beginWaiting(): void {
    while (this.#waiting.length > 0 && this.#hasRoom) {
      this.#take(this.#waiting.peek() as number)
      this.#waiting.shift()?.resolve()
    }
    clock.clear(this.#timer)
    this.#timer = undefined
    if (this.#waiting.length === 0) return
    const restMs = this.#isResting ? this.#rest.untilMs - clock.monotonicMs() : LOOK_MS
    this.#timer = clock.setTimeout(() => this.#beginWaiting(), Math.min(restMs, LOOK_MS)).unref()
  }

  #noteClient(transfer: Transfer, begunAtMs: number): void {
    this.#delays.learn(transfer, this.#taken === 0 && this.#upkeepEndedAtMs <= begunAtMs)
    const verdict = this.#isIdle ? undefined : this.#delays.judge(transfer, this.#pauseMs)
    if (verdict === undefined) return
    this.#areClientsLate = verdict === 'late'
    if (this.#areClientsLate) {
      this.#halve(LATE_PLACES)
      this.#strainedAtMs = clock.monotonicMs()
    } else if (!this.#rest.isThrottled) {
      this.#rest.untilMs = NEVER
      this.#beginWaiting()
    }
  }

  /** The transfer still has its places. */
  #noteUpkeep(places: number, begunAtMs: number): void {
    const nowMs = clock.monotonicMs()
    const throttled = this.#throttledRequests()
    const isThrottled = throttled !== this.#seenThrottled
    this.#seenThrottled = throttled
    const isLate = this.#areClientsLate && !this.#isCalm
    if (isThrottled ? this.#window <= places : isLate && this.#window <= LATE_PLACES) {
      const restMs = Math.min(REST_MS_MAX, Math.max(REST_MS_MIN, REST_RATIO * (nowMs - begunAtMs)))
      this.#rest = { untilMs: nowMs + restMs, isThrottled }
    }
    if (isThrottled) {
      // Transfers from before the last halving say nothing about the new window.
      if (begunAtMs >= this.#halvedAtMs) this.#halve(THROTTLED_PLACES)
      this.#strainedAtMs = nowMs
    } else if (!isLate && this.#strainedAtMs < begunAtMs) this.#widen(places)
  }

  #halve(placesMin: number): void {
    const halved = Math.min(this.#taken, this.#placesMax) / 2
    this.#window = Math.max(halved, Math.min(this.#window, placesMin))
    this.#halvedAtMs = clock.monotonicMs()
  }

  /** A full window doubles in each round trip. Soon after strain, it gains only one transfer. */
  #widen(places: number): void {
    const placesMax = Math.max(this.#placesMax, places)
    if (this.#taken < placesMax) return
    this.#window = placesMax + (this.#isCalm ? places : (places * places) / placesMax)
  }
}
