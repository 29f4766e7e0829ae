/**
 * The fetches that a worker's parked requests wait for: step 5 in parked-requests.ts.
 *
 * Invariants
 *  1. No part of a table is fetched twice at the same time: all that need it wait for one fetch.
 *  2. A fetch has the priority of its most urgent request, also in the I/O pool's queue. It waits
 *     for no place that a less urgent one has. Within a priority, a request that has had a fetch
 *     goes before those that have had none, so few are half done.
 *  3. While the fetches under way and the blocks that requests carry exceed a priority's budget,
 *     one fetch of that priority is under way at a time.
 *  4. A fetch that no request waits for any more is not sent, or is withdrawn.
 */
import type { Priority } from '../../api.ts'
import type { MetastoreError } from '../../codec/errors.ts'
import { byPriority, PRIORITIES, rankOf } from '../../shared/priority.ts'
import { blockId, Carried, type CarriedTotal } from '../../shared/tables/carried.ts'
import type { ColdRead } from '../../shared/tables/cold-read.ts'
import { TableMemory } from '../../shared/tables/table-memory.ts'
import { Line } from './line.ts'
import { type Range, Ranges } from './ranges.ts'

const MIB = 1024 * 1024
/** All priorities count the same bytes, so each leaves room to the more urgent ones. */
const BUDGET_BYTES: Record<Priority, number> = {
  write: 40 * MIB,
  read: 32 * MIB,
  backlog: 24 * MIB,
  upkeep: 16 * MIB,
}
/** A reader fetches only its blocks; the others rather save a request than its bytes. */
const GAP_BYTES: Record<Priority, number> = { write: 65_536, read: 0, backlog: 0, upkeep: 65_536 }

export interface Fetch<R = unknown> extends Range {
  readonly id: number
  readonly shard: number
  readonly waiters: Set<Waiter<R>>
  priority: Priority
  isSent: boolean
  /** Main was told that no request waits for it. */
  isWithdrawn: boolean
}

export interface FetchSender {
  send(fetch: Fetch): void
  /** Changes the priority of a fetch that was sent; undefined withdraws it. */
  rerank(fetch: Fetch, priority: Priority | undefined): void
}

/** The part of a request in the fetches, from its first miss to its end. */
export class Waiter<R> {
  readonly request: R
  readonly priority: Priority
  readonly carried: Carried
  readonly awaited: Set<Fetch<R>> = new Set()
  /** The fetch without which the request cannot go on; the others may be guesses. */
  needed: Fetch<R> | undefined
  /** Why that fetch has failed. */
  failure: MetastoreError | undefined

  constructor(request: R, priority: Priority, carried: Carried) {
    this.request = request
    this.priority = priority
    this.carried = carried
  }
}

export class Fetches<R> {
  readonly #main: FetchSender
  readonly #sentMax: number
  /** Fetches that wait or are under way, by the ids of their parts. */
  readonly #byPart = new Map<number, Fetch<R>>()
  readonly #sent = new Map<number, Fetch<R>>()
  readonly #sentCounts = byPriority(() => 0)
  readonly #lines = byPriority(() => new Line<Fetch<R>>())
  /** Sent fetches that have lost their last waiter since goOn(). */
  readonly #abandoned = new Set<Fetch<R>>()
  readonly #ranges = new Ranges(id => this.#byPart.has(id))
  /** Also counts the fetches under way. */
  readonly #total: CarriedTotal = { sizeBytes: 0 }
  #lastId = 0

  /** @param sentMax the most fetches of one priority under way */
  constructor(main: FetchSender, sentMax: number) {
    this.#main = main
    this.#sentMax = sentMax
  }

  /** Whether a fetch is under way. */
  get isBusy(): boolean {
    return this.#sent.size > 0
  }

  /** Whether there is room for guesses: half of the budget is left to requests that can run. */
  get hasRoom(): boolean {
    return this.#total.sizeBytes < BUDGET_BYTES.write / 2
  }

  waiterOf(request: R, priority: Priority): Waiter<R> {
    return new Waiter(request, priority, new Carried(this.#total))
  }

  /** The waiter waits for its misses, the first of which it needs. Then call goOn(). */
  want(waiter: Waiter<R>, shard: number, misses: readonly ColdRead[]): void {
    const { priority, carried, awaited } = waiter
    const isBegun = waiter.needed !== undefined
    for (const range of this.#ranges.of(misses, carried, GAP_BYTES[priority])) {
      const waiters = new Set<Waiter<R>>()
      const state = { priority, isSent: false, isWithdrawn: false }
      const fetch = { ...range, id: ++this.#lastId, shard, waiters, ...state }
      for (const id of range.parts.keys()) this.#byPart.set(id, fetch)
    }
    for (const { table, block } of misses) {
      const fetch = this.#byPart.get(blockId(table, block)) as Fetch<R>
      if (awaited.size === 0) waiter.needed = fetch
      if (awaited.has(fetch)) continue
      const isRaised = rankOf(priority) < rankOf(fetch.priority)
      if (isRaised) this.#raise(fetch, priority)
      // A fetch may stand in several places: it is sent from the first that comes.
      const movesUp = fetch.waiters.size === 0 || isRaised || isBegun
      if (movesUp && !fetch.isSent) this.#lines[fetch.priority].add(fetch, isBegun)
      fetch.waiters.add(waiter)
      awaited.add(fetch)
    }
  }

  #raise(fetch: Fetch<R>, priority: Priority): void {
    if (fetch.isSent) {
      this.#sentCounts[fetch.priority]--
      this.#sentCounts[priority]++
      this.#main.rerank(fetch, priority)
    }
    fetch.priority = priority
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
      if (fetch.waiters.size > 0) continue
      if (fetch.isSent) this.#abandoned.add(fetch)
      else this.#forget(fetch)
    }
    waiter.awaited.clear()
    waiter.failure = undefined
  }

  /** Withdraws the fetches that nobody waits for, and sends those that may be sent now. */
  goOn(): void {
    for (const fetch of this.#abandoned) {
      this.#abandoned.delete(fetch)
      if (fetch.waiters.size > 0 || fetch.isWithdrawn) continue
      fetch.isWithdrawn = true
      this.#main.rerank(fetch, undefined)
    }
    for (const priority of PRIORITIES) if (!this.#lines[priority].isEmpty) this.#sendOf(priority)
  }

  #sendOf(priority: Priority): void {
    const line = this.#lines[priority]
    const isDue = (one: Fetch<R>): boolean =>
      !one.isSent && one.waiters.size > 0 && one.priority === priority
    for (let fetch = line.first(isDue); fetch !== undefined; fetch = line.first(isDue)) {
      const sent = this.#sentCounts[priority]
      const fits = this.#total.sizeBytes + fetch.length <= BUDGET_BYTES[priority]
      if (sent >= this.#sentMax || (!fits && sent > 0)) return
      fetch.isSent = true
      this.#sent.set(fetch.id, fetch)
      this.#sentCounts[priority]++
      this.#total.sizeBytes += fetch.length
      this.#main.send(fetch)
    }
  }

  /**
   * Ends a fetch with the bytes of its range, which are copied, or with its table's memory.
   * @returns the waiters that wait for nothing more
   */
  arrived(id: number, result: Uint8Array | SharedArrayBuffer): Waiter<R>[] {
    const fetch = this.#take(id)
    this.#forget(fetch)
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
    // A request has joined it while main withdrew it.
    if (fetch.isWithdrawn && fetch.waiters.size > 0) {
      fetch.isSent = fetch.isWithdrawn = false
      this.#lines[fetch.priority].add(fetch, true)
      return []
    }
    this.#forget(fetch)
    return [...fetch.waiters].filter(waiter => {
      if (waiter.needed === fetch) waiter.failure = error
      waiter.awaited.delete(fetch)
      return waiter.needed === fetch || waiter.awaited.size === 0
    })
  }

  #take(id: number): Fetch<R> {
    const fetch = this.#sent.get(id)
    if (fetch === undefined) throw new Error(`fetch ${id} is not in flight`)
    this.#sent.delete(id)
    this.#abandoned.delete(fetch)
    this.#sentCounts[fetch.priority]--
    this.#total.sizeBytes -= fetch.length
    return fetch
  }

  #forget({ parts }: Fetch<R>): void {
    for (const id of parts.keys()) this.#byPart.delete(id)
  }
}
