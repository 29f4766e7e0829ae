/**
 * Ends a request that has taken a dead connection from the pool. Hedges do not cover that: some
 * requests get none, and a burst on a dead pool exceeds their budget.
 *
 * The evidence is TCP's own timeout, which follows the link's round trip. A slow bucket still
 * acknowledges packets, so it is never taken for dead. Only the first seconds of a request are
 * checked, so a long transfer is not discarded for a short outage.
 */
import type { Socket } from 'node:net'
import { clock, type Timer } from '../clock.ts'
import { unansweredRetransmits } from '../system/unsent-bytes.ts'

/** On a short link, three retransmissions take about 1.6 s. */
const RETRANSMITS_MAX = 3
const CHECK_MS = 2000
const CHECKS = 2

export class ReuseCheck {
  readonly #socket: Socket
  #checks = 0
  /** Undefined once the request has ended. */
  #timer: Timer | undefined

  constructor(socket: Socket) {
    this.#socket = socket
    this.#schedule()
  }

  stop(): void {
    clock.clear(this.#timer)
    this.#timer = undefined
  }

  #schedule(): void {
    this.#timer = clock.setTimeout(() => void this.#check(), CHECK_MS).unref()
  }

  async #check(): Promise<void> {
    const count = (await unansweredRetransmits(this.#socket)) ?? 0
    if (this.#timer === undefined) return
    if (count >= RETRANSMITS_MAX) {
      const text = `a pooled connection is dead: ${count} retransmissions were not acknowledged`
      this.#socket.destroy(Object.assign(new Error(text), { code: 'ETIMEDOUT' }))
    } else if (++this.#checks < CHECKS) this.#schedule()
  }
}
