/**
 * Holds one fetch to its `consumer_byte_rate`.
 *
 * Invariants
 *  1. A fetch is either refused, and then gets no record, or served, and then gets at least one
 *     batch. So a batch that is larger than the quota's window still gets through.
 *  2. The fetch asks again when it takes records, and counts them at once. So fetches that have
 *     waited side by side, for new records or for the bucket, do not all use the same free quota.
 *  3. A refused fetch does not count: the polls of many waiting consumers could use up a quota.
 */
import { clock } from 'waymark/internal'
import type { Limit, Limited, Quotas } from './quotas.ts'

/** A fetch gets what is free of its quota, within so much of the quota's time. */
const SHARE_MS = { least: 100, most: 2000 } as const
/**
 * A longer wait is told in parts. kafkajs sends heartbeats only between its fetches, and other
 * clients send them on the muted connection, so one long wait would cost a consumer its group.
 */
const WAIT_MS = { least: 50, most: 1000 } as const

export class FetchQuota {
  /** Above 0: the fetch is refused, and its client has to wait so long. */
  waitMs = 0
  /** The bytes of records that the fetch was granted when it began. */
  bytesMax = 0
  readonly limit: Limit
  readonly #quotas: Quotas
  readonly #connection: Limited
  #isServed = false
  #countedBytes = 0

  constructor(quotas: Quotas, connection: Limited, limit: Limit) {
    this.#quotas = quotas
    this.#connection = connection
    this.limit = limit
  }

  /** @returns the bytes of records that the fetch may take now; 0: it is refused */
  ask(): number {
    if (this.waitMs > 0) return 0
    const { lines } = this.#quotas
    const { meterKey, perMs } = this.limit
    const waitMs = lines.waitMs(this.#connection, meterKey, this.#use(0))
    if (waitMs < 1 || this.#isServed) return Math.ceil(within(SHARE_MS, -waitMs) * perMs)
    if (!this.#connection.isClosed) lines.join(this.#connection, meterKey)
    this.waitMs = Math.round(within(WAIT_MS, waitMs))
    return 0
  }

  /** @param sizeBytes of all records that the answer has so far */
  onTaken(sizeBytes: number): void {
    if (sizeBytes > 0) this.#useTurn()
    this.#count(sizeBytes)
  }

  /** Not for a throttled fetch. @param sizeBytes of the whole answer */
  onAnswered(sizeBytes: number): void {
    // An answer for thousands of partitions may take a whole turn without any record.
    if (sizeBytes > SHARE_MS.least * this.limit.perMs) this.#useTurn()
    this.#quotas.lines.leave(this.#connection)
    this.#count(sizeBytes)
  }

  #useTurn(): void {
    if (!this.#isServed) this.#quotas.lines.onServed(this.#connection, this.limit.meterKey)
    this.#isServed = true
  }

  #count(sizeBytes: number): void {
    this.#use(sizeBytes - this.#countedBytes)
    this.#countedBytes = sizeBytes
  }

  #use(sizeBytes: number): number {
    return this.#quotas.use(this.limit, sizeBytes, clock.monotonicMs())
  }
}

function within({ least, most }: { least: number; most: number }, value: number): number {
  return Math.max(least, Math.min(value, most))
}
