/**
 * The fetches that a worker's parked requests wait for. The worker keeps them in its own queues,
 * and gives main at most as many as the I/O pool can have under way. Each worker does so, and the
 * pool takes all fetches in their order: so invariant 2 holds only within one worker.
 *
 * Invariants
 *  1. No part of a table is fetched twice at the same time: all that need it wait for one fetch.
 *  2. Writes go before reads, and those before work in the background. Within each kind a request
 *     that has had a fetch goes before those that have had none, so few are half done.
 *  3. While the fetches under way and the blocks that requests carry exceed the budget, one fetch
 *     is under way at a time.
 *  4. A fetch that no request waits for any more is not sent.
 */
import type { MetastoreError } from '../../codec/errors.ts'
import { blockId, Carried, type CarriedTotal } from '../../shared/tables/carried.ts'
import type { ColdRead } from '../../shared/tables/cold-read.ts'
import { TableMemory } from '../../shared/tables/table-memory.ts'
import { Line } from './line.ts'
import { type Range, Ranges } from './ranges.ts'

export const URGENCY = { write: 0, read: 1, background: 2 } as const
export type Urgency = (typeof URGENCY)[keyof typeof URGENCY]

const BUDGET_BYTES = 32 * 1024 * 1024
/** By urgency: a read fetches only its blocks; the others rather save a request than its bytes. */
const GAP_BYTES = [64 * 1024, 0, 64 * 1024] as const

export interface Fetch<R = unknown> extends Range {
  readonly id: number
  readonly shard: number
  readonly waiters: Set<Waiter<R>>
  urgency: Urgency
  isSent: boolean
}

/** The part of a request in the fetches, from its first miss to its end. */
export class Waiter<R> {
  readonly request: R
  readonly urgency: Urgency
  readonly carried: Carried
  readonly awaited: Set<Fetch<R>> = new Set()
  /** The fetch without which the request cannot go on; the others may be guesses. */
  needed: Fetch<R> | undefined
  /** Why that fetch has failed. */
  failure: MetastoreError | undefined

  constructor(request: R, urgency: Urgency, carried: Carried) {
    this.request = request
    this.urgency = urgency
    this.carried = carried
  }
}

export class Fetches<R> {
  readonly #send: (fetch: Fetch<R>) => void
  readonly #sentMax: number
  /** Fetches that wait or are under way, by the ids of their parts. */
  readonly #byPart = new Map<number, Fetch<R>>()
  readonly #sent = new Map<number, Fetch<R>>()
  readonly #lines = Object.values(URGENCY).map(() => new Line<Fetch<R>>())
  readonly #ranges = new Ranges(id => this.#byPart.has(id))
  /** Also counts the fetches under way. */
  readonly #total: CarriedTotal = { sizeBytes: 0 }
  #lastId = 0

  /** @param send asks main for a fetch */
  constructor(send: (fetch: Fetch<R>) => void, sentMax: number) {
    this.#send = send
    this.#sentMax = sentMax
  }

  /** Whether a fetch is under way. */
  get isBusy(): boolean {
    return this.#sent.size > 0
  }

  /** Whether there is room for guesses: half of the budget is left to requests that can run. */
  get hasRoom(): boolean {
    return this.#total.sizeBytes < BUDGET_BYTES / 2
  }

  waiterOf(request: R, urgency: Urgency): Waiter<R> {
    return new Waiter(request, urgency, new Carried(this.#total))
  }

  /** The waiter waits for its misses, the first of which it needs. Then call goOn(). */
  want(waiter: Waiter<R>, shard: number, misses: readonly ColdRead[]): void {
    const { urgency, carried, awaited } = waiter
    const isBegun = waiter.needed !== undefined
    for (const range of this.#ranges.of(misses, carried, GAP_BYTES[urgency])) {
      const waiters = new Set<Waiter<R>>()
      const fetch = { ...range, id: ++this.#lastId, shard, waiters, urgency, isSent: false }
      for (const id of range.parts.keys()) this.#byPart.set(id, fetch)
    }
    for (const { table, block } of misses) {
      const fetch = this.#byPart.get(blockId(table, block)) as Fetch<R>
      if (awaited.size === 0) waiter.needed = fetch
      if (awaited.has(fetch)) continue
      // A fetch may stand in several places: it is sent from the first that comes.
      const movesUp = fetch.waiters.size === 0 || urgency < fetch.urgency || isBegun
      if (movesUp && !fetch.isSent) this.#lines[urgency].add(fetch, isBegun)
      if (urgency < fetch.urgency) fetch.urgency = urgency
      fetch.waiters.add(waiter)
      awaited.add(fetch)
    }
  }

  /** The waiter's request has ended. Then call goOn(). */
  leave(waiter: Waiter<R>): void {
    this.stopWaiting(waiter)
    waiter.carried.dropAll()
  }

  /** The waiter keeps the parts that have come, and gives up the others. */
  stopWaiting(waiter: Waiter<R>): void {
    for (const fetch of waiter.awaited) {
      fetch.waiters.delete(waiter)
      if (fetch.waiters.size === 0 && !fetch.isSent) this.#forget(fetch)
    }
    waiter.awaited.clear()
    waiter.failure = undefined
  }

  /** Sends the fetches that may be sent now. */
  goOn(): void {
    for (const [urgency, line] of this.#lines.entries()) {
      const sentMax = urgency === URGENCY.background ? this.#sentMax / 2 : this.#sentMax
      for (let fetch = line.first(isDue); fetch !== undefined; fetch = line.first(isDue)) {
        const fits = this.#total.sizeBytes + fetch.length <= BUDGET_BYTES
        if (this.#sent.size >= sentMax || (!fits && this.#sent.size > 0)) return
        fetch.isSent = true
        this.#sent.set(fetch.id, fetch)
        this.#total.sizeBytes += fetch.length
        this.#send(fetch)
      }
    }
  }

  /**
   * Ends a fetch with the bytes of its range, which are copied, or with its table's memory.
   * @returns the waiters that wait for nothing more
   */
  arrived(id: number, result: Uint8Array | SharedArrayBuffer): Waiter<R>[] {
    const fetch = this.#take(id)
    const { table, offset, parts, waiters } = fetch
    if (result instanceof Uint8Array) {
      for (const [id, place] of parts) {
        const at = (place?.offset ?? 0) - offset
        const block = { id, bytes: result.slice(at, at + (place?.storedBytes ?? 0)), holders: 0 }
        for (const { carried } of waiters) carried.addBlock(block)
      }
    } else {
      table.memory ??= new TableMemory(result, table.name)
      for (const { carried } of waiters) carried.addMemory(table.memory)
    }
    return [...waiters].filter(({ awaited }) => awaited.delete(fetch) && awaited.size === 0)
  }

  /**
   * Ends a fetch that has failed.
   * @returns the waiters that have failed, or wait for nothing more
   */
  failed(id: number, error: MetastoreError): Waiter<R>[] {
    const fetch = this.#take(id)
    return [...fetch.waiters].filter(waiter => {
      if (waiter.needed === fetch) waiter.failure = error
      waiter.awaited.delete(fetch)
      return waiter.needed === fetch || waiter.awaited.size === 0
    })
  }

  #take(id: number): Fetch<R> {
    const fetch = this.#sent.get(id)
    if (fetch === undefined) throw new Error(`fetch ${id} is not under way`)
    this.#sent.delete(id)
    this.#total.sizeBytes -= fetch.length
    this.#forget(fetch)
    return fetch
  }

  #forget({ parts }: Fetch<R>): void {
    for (const id of parts.keys()) this.#byPart.delete(id)
  }
}

function isDue<R>({ isSent, waiters }: Fetch<R>): boolean {
  return !isSent && waiters.size > 0
}
