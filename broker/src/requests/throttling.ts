/**
 * Holds one request to its client's quotas, as KIP-219 has it: the answer is not delayed, and tells
 * how long the client has to wait. For that time its connection begins no further request. That
 * also slows the clients that do not read the field, or get no answer.
 *
 * Invariants
 *  1. A Produce counts when it begins, so a client gains nothing by sending many at once.
 *  2. A throttled fetch has no records, and tells a wait of a second at most. The quota of bytes
 *     decides whose turn it is (quotas/fetch-quota.ts).
 *  3. The quota of time never throttles the fetch after a throttled one, so it starves nobody.
 */
import { clock } from 'waymark/internal'
import { TIMER_MS_MAX } from '../base/checks.ts'
import type { RequestOf } from '../protocol/apis.ts'
import { FetchQuota } from '../quotas/fetch-quota.ts'
import type { Limit, Limited, Limits } from '../quotas/quotas.ts'
import { type Answering, completeAnswer, type Request } from './request.ts'

/** As in Kafka, where a pause of the broker would else cost a client a long wait. */
const REQUEST_WAIT_MS_MAX = 1000

/** The connections whose last fetch was throttled. */
const haveWaited = new WeakSet<Limited>()

export class Throttling {
  readonly #request: Request
  readonly #connection: Limited
  readonly #limits: Limits
  /** The longest wait that a quota asks for, and that quota. */
  #waitMs = 0
  #cause: Limit | undefined

  constructor(request: Request, connection: Limited, limits: Limits) {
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
    if (!haveWaited.has(this.#connection)) this.#request.client.quota?.onAnswered(sizeBytes)
    this.#useTime(begunAt)
  }

  #fetch(next: () => Answering, begunAt: number): Answering {
    const { broker, client } = this.#request
    const limit = this.#limits.consumer_byte_rate
    const quota = limit && new FetchQuota(broker.quotas, this.#connection, limit)
    client.quota = quota
    if (quota !== undefined) quota.bytesMax = quota.ask()
    const decodedAt = this.#useTime(begunAt)
    const throttleTimeMs = this.#throttleFetch(!haveWaited.delete(this.#connection))
    if (throttleTimeMs > 0) return Promise.resolve(completeAnswer('Fetch', { throttleTimeMs }))
    const answering = next()
    this.#useTime(decodedAt)
    if (quota === undefined) return answering
    return answering.then(answer =>
      quota.waitMs === 0 ? answer : answer && { ...answer, throttleTimeMs: this.#throttleFetch() },
    )
  }

  /** As #throttle(). @param waitsForTime false: only the quota of bytes may ask for a wait */
  #throttleFetch(waitsForTime = false): number {
    const { quota } = this.#request.client
    if (!waitsForTime) this.#waitMs = 0
    if (quota !== undefined) this.#ask(quota.limit, quota.waitMs)
    if (this.#waitMs > 0) haveWaited.add(this.#connection)
    return this.#throttle()
  }

  /** Counts the main thread's work since then. @returns the present time */
  #useTime(since: number): number {
    const now = clock.monotonicMs()
    this.#use(this.#limits.request_percentage, now - since, REQUEST_WAIT_MS_MAX)
    return now
  }

  #use(limit: Limit | undefined, amount: number, waitMsMax: number = TIMER_MS_MAX): void {
    if (limit === undefined) return
    const owedMs = this.#request.broker.quotas.use(limit, amount, clock.monotonicMs())
    this.#ask(limit, Math.round(Math.min(owedMs, waitMsMax)))
  }

  #ask(limit: Limit, waitMs: number): void {
    if (waitMs <= this.#waitMs) return
    this.#waitMs = waitMs
    this.#cause = limit
  }

  /** Mutes the connection, if a quota asks for it. @returns for how long */
  #throttle(): number {
    if (this.#cause === undefined || this.#waitMs === 0) return 0
    const { broker, client } = this.#request
    const { key, user = '', clientId = '' } = this.#cause
    broker.counts.throttles.add(key, user, clientId, this.#waitMs, clock.monotonicMs())
    broker.quotas.mute(this.#connection, client.clientId, this.#cause, this.#waitMs)
    return this.#waitMs
  }
}
