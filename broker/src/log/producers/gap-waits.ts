/**
 * Tells when a producer has given up the batch that its later ones wait for. Java drops a batch
 * after `delivery.timeout.ms`, and retries the next one until the broker accepts it or reports the
 * gap. Producers retry in order, so a retry that skips a batch ends the wait.
 *
 * Invariants
 *  1. A wait ends only at a retry, never at a batch's first arrival, however late that is.
 *  2. A wait that finds no room is not recorded. That only costs its producer further retries.
 */
import { clock } from 'waymark/internal'
import { follows } from './producers.ts'

/** The shortest wait, for clients that retry each request on its own, as kafkajs does. */
export const GAP_WAIT_MS = 5000
export const WAITS_MAX = 10_000
const KEPT_MS = 60_000
/** Without room, a wait is kept only so long, so that the next producers get their turn. */
const KEPT_IF_FULL_MS = 2 * GAP_WAIT_MS

interface Wait {
  /** By clock.monotonicMs(). */
  readonly since: number
  /** The sequence of the last batch that was told to wait. */
  last: number
}

export class GapWaits {
  /** By the keys of RefusedBatches; the oldest first. */
  readonly #waits = new Map<string, Wait>()

  get isEmpty(): boolean {
    return this.#waits.size === 0
  }

  /** The batch was told to wait for an earlier one. */
  add(key: string, sequence: number): void {
    const wait = this.#waits.get(key)
    if (wait !== undefined) {
      wait.last = sequence
      return
    }
    const now = clock.monotonicMs()
    for (const [oldest, { since }] of this.#waits) {
      if (now - since < (this.#waits.size < WAITS_MAX ? KEPT_MS : KEPT_IF_FULL_MS)) break
      this.#waits.delete(oldest)
    }
    if (this.#waits.size < WAITS_MAX) this.#waits.set(key, { since: now, last: sequence })
  }

  /** A batch was refused for a cause of its own, so the producer has something to retry. */
  restart(key: string): void {
    this.#waits.delete(key)
  }

  /** Whether this batch shows that the earlier one will not come. */
  isOver(key: string, sequence: number): boolean {
    const wait = this.#waits.get(key)
    if (wait === undefined || follows(sequence, wait.last)) return false
    return clock.monotonicMs() - wait.since >= GAP_WAIT_MS
  }
}
