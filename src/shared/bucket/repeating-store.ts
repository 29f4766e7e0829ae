/**
 * A bucket for one task that sends a slow request again, and takes the first answer ("hedging").
 * A slow request is often lost, or at a busy server. It goes on beside its repeat all the same,
 * because it may only be on a slow link.
 *
 * Invariants
 *  1. Only reads and conditional puts are repeated: at most one of such puts takes effect.
 *  2. The losers are aborted before the answer is returned, and nobody waits for them. Like an
 *     attempt that withRetry() abandons, one may still read its body, or take effect later.
 *  3. Only the first request of a get has the caller's memory.
 *  4. A call fails when all its requests have failed.
 *  5. A repeat does not take a connection that has been silent as long as the slow request.
 *  6. While its bytes move, a bulk transfer is repeated only once: copies would share its link.
 *
 * Puts of leases, claims and checkpoints are not repeated, since a late one could undo a newer
 * change.
 */
import { clock, type Timer } from '../clock.ts'
import { closeIdleSince } from './idle-connections.ts'
import type { LentGetOptions } from './lent-get.ts'
import type {
  CallOptions,
  ListOptions,
  ObjectInfo,
  ObjectPage,
  ObjectStore,
  PutAnswer,
  PutOptions,
} from './object-store.ts'
import { type Pace, type RequestPaces, SLOW_MS_MIN } from './request-paces.ts'

/** The repeats of one call. Each waits twice as long as the one before. */
const REPEATS_MAX = 3
/** A request whose bytes move is slow only after so many times the limit. */
const MOVING_FACTOR = 4
/** A RequestWatch needs up to 3 s to see that bytes leave the kernel's buffer. */
const BULK_SILENCE_MS = 4000
/** A larger put is made of parts, which the store repeats by itself. */
const PUT_BYTES_MAX = 16 * 1024 * 1024

/** The reason with which a loser is aborted. It has not failed. */
export const OVERTAKEN: Error = new Error('another copy of the request finished first')

/** The requests of a task that may be repeated. */
export type Repeatable = 'reads' | 'reads and puts'

/** Whether a put was sent twice. The other one may have made the object, or still read the body. */
export function hasRepeatedPut(bucket: ObjectStore): boolean {
  return bucket instanceof RepeatingStore && bucket.hasRepeatedPut
}

/** It has no abortUploads(): only upkeep calls that. */
export class RepeatingStore implements ObjectStore {
  readonly #store: ObjectStore
  readonly #paces: RequestPaces
  readonly #repeatsPuts: boolean
  hasRepeatedPut = false
  /** Present if the store has it. */
  declare readonly deleteIfMatch?: NonNullable<ObjectStore['deleteIfMatch']>

  constructor(store: ObjectStore, paces: RequestPaces, repeatable: Repeatable) {
    this.#store = store
    this.#paces = paces
    this.#repeatsPuts = repeatable === 'reads and puts'
    if (store.deleteIfMatch !== undefined) this.deleteIfMatch = store.deleteIfMatch.bind(store)
  }

  put(key: string, body: Uint8Array, options: PutOptions = {}): Promise<PutAnswer> {
    const isConditional = options.ifNoneMatch === true || options.ifMatch !== undefined
    if (!this.#repeatsPuts || !isConditional || body.length > PUT_BYTES_MAX) {
      return this.#store.put(key, body, options)
    }
    return firstAnswer(this.#paces.begin('put', body.length), options, (call, isRepeat) => {
      this.hasRepeatedPut ||= isRepeat
      return this.#store.put(key, body, { ...options, ...call })
    })
  }

  get(key: string, options: LentGetOptions = {}): Promise<Uint8Array | null> {
    const { into, ...range } = options
    // Without an offset, a length is only the most that the reader accepts.
    const pace =
      range.offset === undefined || range.length === undefined
        ? this.#paces.begin('get', 0)
        : this.#paces.begin('range', range.length)
    return firstAnswer(pace, options, (call, isRepeat) =>
      this.#store.get(key, { ...(isRepeat ? range : options), ...call }),
    )
  }

  head(key: string, options: CallOptions = {}): Promise<ObjectInfo | null> {
    return firstAnswer(this.#paces.begin('head', 0), options, call => this.#store.head(key, call))
  }

  list(prefix: string, options: ListOptions = {}): Promise<ObjectPage> {
    return firstAnswer(this.#paces.begin('list', 0), options, call =>
      this.#store.list(prefix, { ...options, ...call }),
    )
  }

  delete(keys: readonly string[], options?: CallOptions): Promise<void> {
    return this.#store.delete(keys, options)
  }
}

type Send<T> = (call: Required<CallOptions>, isRepeat: boolean) => Promise<T>

function firstAnswer<T>(pace: Pace, options: CallOptions, send: Send<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    options.signal?.throwIfAborted()
    new Race(pace, options, send, { resolve, reject }).start()
  })
}

/** The requests of one call. */
class Race<T> {
  readonly #pace: Pace
  readonly #options: CallOptions
  readonly #send: Send<T>
  readonly #caller: { resolve(answer: T): void; reject(error: unknown): void }
  readonly #underWay = new Set<AbortController>()
  #sent = 0
  /** When the newest request was sent, and when any last moved bytes. */
  #sentAt = 0
  #movedAt = 0
  #timer: Timer | undefined

  constructor(
    pace: Pace,
    options: CallOptions,
    send: Send<T>,
    caller: { resolve(answer: T): void; reject(error: unknown): void },
  ) {
    this.#pace = pace
    this.#options = options
    this.#send = send
    this.#caller = caller
  }

  start(): void {
    this.#options.signal?.addEventListener('abort', this.#onAbort)
    this.#lookAfter(SLOW_MS_MIN)
    void this.#request()
  }

  async #request(): Promise<void> {
    const request = new AbortController()
    const sentAt = clock.monotonicMs()
    this.#sentAt = sentAt
    this.#movedAt = sentAt
    this.#underWay.add(request)
    try {
      const call = { signal: request.signal, onProgress: this.#onProgress }
      const answer = await this.#send(call, this.#sent++ > 0)
      if (!this.#underWay.delete(request)) return
      this.#pace.learn(clock.monotonicMs() - sentAt)
      this.#end(OVERTAKEN)
      this.#caller.resolve(answer)
    } catch (error) {
      // The call has ended, or another request may still succeed.
      if (!this.#underWay.delete(request) || this.#underWay.size > 0) return
      this.#end(error)
      this.#caller.reject(error)
    }
  }

  readonly #onProgress = (): void => {
    this.#movedAt = clock.monotonicMs()
    this.#options.onProgress?.()
  }

  readonly #onAbort = (): void => {
    const reason: unknown = this.#options.signal?.reason
    this.#end(reason)
    this.#caller.reject(reason)
  }

  /** After a busy moment timers come first, so the answers that have arrived get a turn. */
  #lookAfter(delayMs: number): void {
    this.#timer = clock.setTimeout(() => clock.setImmediate(() => this.#look()), delayMs)
  }

  /** Looks again and again: other requests change the limit, and add to the budget. */
  #look(): void {
    if (this.#underWay.size === 0 || this.#sent > REPEATS_MAX) return
    const limitMs = this.#pace.slowMs * 2 ** (this.#sent - 1)
    const hasBulkCopy = this.#pace.isBulk && this.#sent > 1
    const silentAt = this.#movedAt + Math.max(limitMs, hasBulkCopy ? BULK_SILENCE_MS : 0)
    const latestAt =
      this.#pace.isKnown && !hasBulkCopy ? this.#sentAt + MOVING_FACTOR * limitMs : Infinity
    const now = clock.monotonicMs()
    if (now >= silentAt) closeIdleSince(this.#movedAt)
    const leftMs = Math.min(silentAt, latestAt) - now
    this.#lookAfter(leftMs > 0 ? Math.min(Math.ceil(leftMs), SLOW_MS_MIN) : SLOW_MS_MIN)
    if (leftMs <= 0 && this.#pace.takeRepeat()) void this.#request()
  }

  #end(reason: unknown): void {
    clock.clear(this.#timer)
    this.#options.signal?.removeEventListener('abort', this.#onAbort)
    const losers = [...this.#underWay]
    this.#underWay.clear()
    for (const loser of losers) loser.abort(reason)
  }
}
