/**
 * Holds the batches beyond the backlog's window (upload-backlog.ts). An overload shows only
 * when uploads end late. By then, a thin link would have more of them than it can finish in time.
 * Batches that wait here can still be refused.
 *
 * Invariants
 *  1. Batches pass in the order in which they came. One without a timeout needs no room.
 *  2. Nothing starves: when the first batch has waited too long, all that have a timeout are
 *     refused. So none of them overtakes a refused one.
 *  3. The log's memory for batches bounds the queue.
 */
import { clock, Queue, type Timer } from 'waymark/internal'

/** Bytes also leave the backlog without an upload, as when their shard is down. */
const LOOK_INTERVAL_MS = 250

export interface Gated {
  readonly sizeBytes: number
  /** By clock.monotonicMs(). It is infinite if the batch has no timeout. */
  readonly expiresAt: number
}

export interface GateSides<T> {
  hasRoom(): boolean
  pass(entry: T): void
  /** Batches wait for those that have passed. */
  onFull(): void
  /** The gate has dropped the entries that have a timeout, and these must now be refused. */
  onExpired(entries: T[]): void
}

export class UploadGate<T extends Gated> {
  /** The bytes of the batches that wait. */
  sizeBytes = 0
  readonly #sides: GateSides<T>
  readonly #queue = new Queue<T>()
  #timer: Timer | undefined
  #isOpen = false

  constructor(sides: GateSides<T>) {
    this.#sides = sides
  }

  add(entry: T): void {
    if (this.#queue.length === 0 && this.#mayPass(entry)) this.#sides.pass(entry)
    else {
      this.sizeBytes += entry.sizeBytes
      this.#queue.push(entry)
      if (this.#queue.length === 1) this.advance()
    }
  }

  /** There may be room now. */
  advance(): void {
    const queue = this.#queue
    if (queue.length === 0) return
    const hasExpired = (queue.peek() as T).expiresAt < clock.monotonicMs()
    const expired: T[] = []
    for (let entry = queue.peek(); entry !== undefined; entry = queue.peek()) {
      const expires = hasExpired && Number.isFinite(entry.expiresAt)
      if (!expires && !this.#mayPass(entry)) break
      queue.shift()
      this.sizeBytes -= entry.sizeBytes
      if (expires) expired.push(entry)
      else this.#sides.pass(entry)
    }
    if (hasExpired) this.#sides.onExpired(expired)
    clock.clear(this.#timer)
    if (queue.length === 0) return
    this.#timer = clock.setTimeout(() => this.advance(), LOOK_INTERVAL_MS)
    this.#sides.onFull()
  }

  /** All batches pass now, and later ones at once. */
  open(): void {
    this.#isOpen = true
    this.advance()
  }

  #mayPass({ expiresAt }: T): boolean {
    return this.#isOpen || !Number.isFinite(expiresAt) || this.#sides.hasRoom()
  }
}
