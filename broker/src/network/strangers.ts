/**
 * The connections that have not authenticated yet, on all ports of a broker, and their way to a
 * login: the first bytes, a place (login-places.ts), and for TLS a slot (handshakes.ts).
 *
 * Invariants
 *  1. A connection that has sent nothing, or only a part of its TLS hello, takes no place.
 *  2. Without a place, a connection keeps only its first bytes (first-bytes.ts).
 *  3. A stranger is closed for another connection only at `connectionsMax`, where one has to go.
 */
import { once } from 'node:events'
import { ByAddress } from './by-address.ts'
import { FirstBytes } from './first-bytes.ts'
import { Handshakes } from './handshakes.ts'
import { LoginPlaces } from './login-places.ts'
import type { LoginError, Stranger } from './stranger.ts'

export class Strangers {
  readonly #all = new ByAddress<Stranger>()
  readonly #places: LoginPlaces
  readonly #handshakes = new Handshakes()

  constructor(placesMax: number) {
    this.#places = new LoginPlaces(placesMax)
  }

  get size(): number {
    return this.#all.size
  }

  /**
   * Resolves when the login may begin. Call leave() in any case.
   * @throws AbortError when the connection ends
   */
  enter(stranger: Stranger, hasTls: boolean): Promise<void> {
    this.#all.add(stranger)
    return hasTls ? this.#enterWithTls(stranger) : this.#enterWithoutTls(stranger)
  }

  leave(stranger: Stranger): void {
    this.#all.delete(stranger)
    this.#places.release(stranger, stranger.isAdmitted)
  }

  async #enterWithTls(stranger: Stranger): Promise<void> {
    const first = new FirstBytes(stranger, true)
    await first.helloArrived()
    const placed = this.#places.take(stranger)
    await stranger.whileQueued(placed.then(() => this.#handshakes.admit(stranger)))
    first.putBack()
  }

  async #enterWithoutTls(stranger: Stranger): Promise<void> {
    await once(stranger.socket, 'readable', { signal: stranger.signal })
    if (this.#places.hasRoom) return await this.#places.take(stranger)
    const first = new FirstBytes(stranger, false)
    await stranger.whileQueued(this.#places.take(stranger))
    first.putBack()
  }

  /**
   * Closes a stranger of the address that has the most: the one that has been silent longest.
   * Those whose request is being served stay, so that some logins finish.
   * @returns false: there is none to close
   */
  dropOne(error: LoginError): boolean {
    let dropped: Stranger | undefined
    let [most, earliest] = [0, Number.POSITIVE_INFINITY]
    for (const group of this.#all.groups()) {
      if (group.size < most) continue
      for (const one of group) {
        const since = one.waitsSince
        if (since === undefined || (group.size === most && since >= earliest)) continue
        dropped = one
        most = group.size
        earliest = since
      }
    }
    dropped?.refuse(error)
    return dropped !== undefined && this.#all.delete(dropped)
  }

  closeAll(): void {
    for (const group of this.#all.groups()) for (const stranger of group) stranger.close()
  }
}
