/** The room of a request in its budget (request-budget.ts), from its first byte to its last. */
import { clock } from 'waymark/internal'
import type { ClientShare } from './client-share.ts'
import type { MemoryBudget } from './memory-budget.ts'
import { ExpressLane, type Lane, type RequestBudget } from './request-budget.ts'

/** After a longer wait, the bytes in its socket would make a slow client look fast. */
const TRIAL_WAIT_MS = 1000

export class Arrival {
  /** The request passes those that wait for the full budget, and counts in its spare room. */
  isPassing = false
  readonly #budget: RequestBudget
  readonly #client: ClientShare
  readonly #wholeBytes: number
  /** The lane that counts the frame; undefined: none, or the spare room does. */
  #lane: Lane | ExpressLane | undefined
  #heldBytes = 0
  /** When it first had to wait for its lane, by clock.monotonicMs(). */
  #waitedAt: number | undefined

  constructor(budget: RequestBudget, client: ClientShare, wholeBytes: number) {
    this.#budget = budget
    this.#client = client
    this.#wholeBytes = wholeBytes
  }

  /** The request has come in parts. */
  get isInParts(): boolean {
    return this.#heldBytes > 0
  }

  /** Others wait for the memory of this request. */
  get isInTheWay(): boolean {
    return this.isPassing ? this.#budget.isAwaited : this.#lane?.isAwaited === true
  }

  /**
   * Makes room for more than the frame has.
   * @param goOn as the caller gives it to whenFree()
   * @returns the next size of the frame, or what it has to wait for
   */
  grow(arrivedBytes: number, goOn: () => void): number | MemoryBudget | Lane {
    const budget = this.#budget
    const whole = this.#wholeBytes
    if (budget.isFull) {
      if (!this.#client.mayPassRequests(budget, whole)) return budget
      this.isPassing = true
    }
    // A whole request is counted by its RequestRoom at once.
    if (arrivedBytes >= whole) return whole
    if (this.isPassing) return this.#hold(undefined, whole)
    const isFirst = this.#heldBytes === 0
    if (isFirst && !this.#client.sending.isSlow && 2 * whole <= budget.advance.freeBytes) {
      return this.#hold(budget.advance, whole)
    }
    let sizeBytes = whole
    while (sizeBytes >= 2 * arrivedBytes) sizeBytes = Math.ceil(sizeBytes / 2)
    const lane = budget.laneOf(whole)
    const part = sizeBytes / whole
    if (lane.admits(this.#bytesIn(lane), part, goOn)) return this.#hold(lane, sizeBytes)
    const express = this.#expressOf(lane, part)
    if (express !== undefined) return this.#hold(express, sizeBytes)
    if (this.#lane instanceof ExpressLane) this.#lane.senders.delete(this.#client.sending)
    this.#waitedAt ??= clock.monotonicMs()
    return lane
  }

  /** The express lane in which the request may grow, if any. */
  #expressOf({ fast, trial }: Lane, part: number): ExpressLane | undefined {
    const { sending } = this.#client
    const lane = sending.credit > 0 ? fast : trial
    if (sending.isSlow || this.#wholeBytes > lane.requestBytesMax) return undefined
    const waitedMs = this.#waitedAt === undefined ? 0 : clock.monotonicMs() - this.#waitedAt
    const ownBytes = this.#bytesIn(lane)
    if (lane === trial && waitedMs > TRIAL_WAIT_MS) return undefined
    return lane.admits(ownBytes, part) || lane.admitsAlone(ownBytes, sending) ? lane : undefined
  }

  /** The request is whole, or dropped. */
  end(): void {
    this.#give(this.#lane, this.#heldBytes)
  }

  #bytesIn(lane: Lane | ExpressLane): number {
    return lane === this.#lane ? this.#heldBytes : 0
  }

  #hold(lane: Lane | ExpressLane | undefined, sizeBytes: number): number {
    const [before, beforeBytes] = [this.#lane, this.#heldBytes]
    this.#lane = lane
    this.#heldBytes = sizeBytes
    if (lane === undefined) this.#budget.take(sizeBytes, true)
    else lane.take(lane === before ? sizeBytes - beforeBytes : sizeBytes)
    if (lane instanceof ExpressLane) lane.senders.add(this.#client.sending)
    if (lane !== before) this.#give(before, beforeBytes)
    return sizeBytes
  }

  #give(lane: Lane | ExpressLane | undefined, sizeBytes: number): void {
    if (sizeBytes === 0) return
    if (lane instanceof ExpressLane) lane.senders.delete(this.#client.sending)
    if (lane === undefined) this.#budget.give(sizeBytes, true)
    else lane.give(sizeBytes)
  }
}
