/**
 * Holds one request to its client's quotas, as KIP-219 has it: the answer is not delayed, and tells
 * how long the client has to wait. For that time its connection begins no further request. That
 * also slows the clients that do not read the field, or get no answer.
 *
 * Invariants
 *  1. A Produce counts when it begins, so a client gains nothing by sending many at once.
 *  2. A fetch is either throttled, and then reads nothing, or served, and then counts for the next.
 *     So a batch that is larger than the quota's window still gets through.
 *  3. The fetch after a throttled one is served. So the connections of one quota take turns.
 */
import { clock } from 'waymark/internal'
import { TIMER_MS_MAX } from '../base/checks.ts'
import type { RequestOf } from '../protocol/apis.ts'
import type { Limit, Limits } from '../quotas/quotas.ts'
import { type Answering, completeAnswer, type Request } from './request.ts'

/** As in Kafka, where a pause of the broker would else cost a client a long wait. */
const REQUEST_WAIT_MS_MAX = 1000
/** A fetch gets what is free of its quota, within so much of the quota's time. */
const FETCH_MS = { least: 100, most: 2000 } as const

export interface Mutable {
  mute(durationMs: number): void
}

/** The connections whose last fetch was throttled. */
const haveWaited = new WeakSet<Mutable>()

export class Throttling {
  readonly #request: Request
  readonly #connection: Mutable
  readonly #limits: Limits
  /** The longest wait that a quota asks for, and that quota. */
  #waitMs = 0
  #cause: Limit | undefined

  constructor(request: Request, connection: Mutable, limits: Limits) {
    this.#request = request
    this.#connection = connection
    this.#limits = limits
  }

  /** @param sizeBytes of the request @param begunAt when its decoding began */
  answer(next: () => Answering, sizeBytes: number, begunAt: number): Answering {
    const { name, content } = this.#request
    if (name === 'Fetch') return this.#fetch(next, begunAt)
    const answering = next()
    if (name === 'Produce') this.#use(this.#limits.producer_byte_rate, sizeBytes)
    // Kafka exempts these from the quota of time.
    const isSilent = name === 'Produce' && (content as RequestOf<'Produce'>).acks === 0
    if (!isSilent) this.#useTime(begunAt)
    const throttleTimeMs = this.#throttle()
    if (throttleTimeMs === 0) return answering
    return answering.then(answer => answer && { ...answer, throttleTimeMs })
  }

  /** Counts an answer, for the client's next request. @param begunAt when its encoding began */
  onEncoded(sizeBytes: number, begunAt: number): void {
    if (this.#request.name === 'Fetch') this.#use(this.#limits.consumer_byte_rate, sizeBytes)
    this.#useTime(begunAt)
  }

  #fetch(next: () => Answering, begunAt: number): Answering {
    const limit = this.#limits.consumer_byte_rate
    const freeMs = -this.#use(limit, 0)
    const decodedAt = this.#useTime(begunAt)
    const throttleTimeMs = haveWaited.delete(this.#connection) ? 0 : this.#throttle()
    if (throttleTimeMs > 0) {
      haveWaited.add(this.#connection)
      return Promise.resolve(completeAnswer('Fetch', { throttleTimeMs }))
    }
    if (limit !== undefined) {
      const content = this.#request.content as RequestOf<'Fetch'>
      const shareMs = Math.max(FETCH_MS.least, Math.min(freeMs, FETCH_MS.most))
      content.maxBytes = Math.min(content.maxBytes, Math.ceil(shareMs * limit.perMs))
    }
    const answering = next()
    this.#useTime(decodedAt)
    return answering
  }

  /** Counts the main thread's work since then. @returns the present time */
  #useTime(since: number): number {
    const now = clock.monotonicMs()
    this.#use(this.#limits.request_percentage, now - since, REQUEST_WAIT_MS_MAX)
    return now
  }

  /** @returns as Meter.add() */
  #use(limit: Limit | undefined, amount: number, waitMsMax: number = TIMER_MS_MAX): number {
    if (limit === undefined) return 0
    const owedMs = this.#request.broker.quotas.use(limit, amount, clock.monotonicMs())
    const waitMs = Math.round(Math.min(owedMs, waitMsMax))
    if (waitMs > this.#waitMs) {
      this.#waitMs = waitMs
      this.#cause = limit
    }
    return owedMs
  }

  /** Mutes the connection, if a quota asks for it. @returns for how long */
  #throttle(): number {
    if (this.#cause === undefined) return 0
    const { key, user = '', clientId = '' } = this.#cause
    const { throttles } = this.#request.broker.counts
    throttles.add(key, user, clientId, this.#waitMs, clock.monotonicMs())
    this.#connection.mute(this.#waitMs)
    return this.#waitMs
  }
}
