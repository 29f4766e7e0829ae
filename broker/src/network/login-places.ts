/**
 * Bounds the memory of logins: a connection needs a place for its TLS handshake and for SASL. A
 * busy client looks like a stalled one, so the broker does not try to tell them apart.
 *
 * Invariants
 *  1. No client loses its place to another. Without a free place, a connection waits in a queue.
 *  2. Beyond the limit there is a reserve. Its places are granted so slowly that stalled clients
 *     time out before they fill it. A login that succeeds passes its place in the reserve on.
 *  3. The address with the fewest places goes first. No address has a limit of its own, because all
 *     clients behind a proxy share one.
 *  4. The reserve goes to the newest connection, which so passes a crowd of stalled ones. The other
 *     places go to the newest and the oldest in turn, so that a stream of arrivals starves nobody.
 *  5. The queue has only open connections, so `connectionsMax` bounds it.
 */
import { clock, type Timer } from 'waymark/internal'
import { ByAddress } from './by-address.ts'
import { LOGIN_MS, type Stranger } from './stranger.ts'

/** The time between two grants from the reserve. */
export const RESERVE_MS = 500
/** The spare places are for clients whose time has stopped while they waited for the thread. */
export const RESERVE_PLACES: number = LOGIN_MS / RESERVE_MS + 4

type Applicant = Pick<Stranger, 'remoteAddress' | 'signal'>

interface Waiting {
  readonly applicant: Applicant
  /** Its number in the order of arrival. */
  readonly arrival: number
  resolve(): void
}

export class LoginPlaces {
  readonly #placesMax: number
  /** Including those in the reserve. */
  readonly #holders = new ByAddress<Applicant>()
  readonly #inReserve = new Set<Applicant>()
  /** By address, in the order of arrival. No queue is empty. */
  readonly #queues = new Map<string, Waiting[]>()
  #arrivals = 0
  #isNewestNext = false
  /** By clock.monotonicMs(). */
  #reserveDueAt = Number.NEGATIVE_INFINITY
  /** Set only while connections wait for the next grant from the reserve. */
  #timer: Timer | undefined

  /** @param placesMax without the reserve */
  constructor(placesMax: number) {
    this.#placesMax = placesMax
  }

  /** Whether take() grants a place at once. */
  get hasRoom(): boolean {
    return this.#holders.size - this.#inReserve.size < this.#placesMax
  }

  /** Resolves when the connection has a place. @throws AbortError when the connection ends */
  take(applicant: Applicant): Promise<void> {
    const { remoteAddress, signal } = applicant
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      const waiting = { applicant, arrival: this.#arrivals++, resolve }
      signal.addEventListener('abort', () => {
        this.#dequeue(waiting)
        reject(signal.reason)
      })
      const queue = this.#queues.get(remoteAddress) ?? []
      queue.push(waiting)
      this.#queues.set(remoteAddress, queue)
      this.#serve()
    })
  }

  /** Frees the connection's place, if it has one. */
  release(applicant: Applicant, hasSucceeded: boolean): void {
    if (!this.#holders.delete(applicant)) return
    const wasInReserve = this.#inReserve.delete(applicant)
    if (wasInReserve && hasSucceeded) this.#reserveDueAt = Number.NEGATIVE_INFINITY
    this.#serve()
  }

  #serve(): void {
    while (this.#queues.size > 0 && this.hasRoom) {
      this.#isNewestNext = !this.#isNewestNext
      this.#grant(this.#next(this.#isNewestNext))
    }
    if (this.#queues.size > 0) this.#serveFromReserve()
  }

  #serveFromReserve(): void {
    if (this.#inReserve.size >= RESERVE_PLACES) return
    const now = clock.monotonicMs()
    if (now >= this.#reserveDueAt) {
      this.#reserveDueAt = now + RESERVE_MS
      const waiting = this.#next(true)
      this.#inReserve.add(waiting.applicant)
      this.#grant(waiting)
    }
    if (this.#queues.size === 0) return
    this.#timer ??= clock.setTimeout(
      () => {
        this.#timer = undefined
        this.#serve()
      },
      Math.ceil(this.#reserveDueAt - now),
    )
  }

  /** The newest or the oldest connection of the addresses with the fewest places. */
  #next(isNewest: boolean): Waiting {
    let next: Waiting | undefined
    let fewest = Number.POSITIVE_INFINITY
    for (const [address, queue] of this.#queues) {
      const places = this.#holders.countOf(address)
      if (places > fewest) continue
      const end = queue[isNewest ? queue.length - 1 : 0]
      const isNewer = end.arrival > (next?.arrival ?? 0)
      if (places < fewest || isNewer === isNewest) next = end
      fewest = places
    }
    return next as Waiting
  }

  #grant(waiting: Waiting): void {
    this.#dequeue(waiting)
    this.#holders.add(waiting.applicant)
    waiting.resolve()
  }

  #dequeue(waiting: Waiting): void {
    const { remoteAddress } = waiting.applicant
    const queue = this.#queues.get(remoteAddress) ?? []
    const at = queue.indexOf(waiting)
    if (at >= 0) queue.splice(at, 1)
    if (queue.length === 0) this.#queues.delete(remoteAddress)
    if (this.#queues.size > 0) return
    clock.clear(this.#timer)
    this.#timer = undefined
  }
}
