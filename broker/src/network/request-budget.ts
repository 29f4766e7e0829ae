/**
 * The budget of requests, which also counts those that are still arriving. A client can send these
 * as slowly as it likes, so they are kept in lanes by their size, and each lane has a limit.
 *
 * Invariants
 *  1. Unfinished requests never fill the budget: a request that has come whole waits only for
 *     requests that the broker works on.
 *  2. Outside `advance` and the spare room, a request holds less than twice what has come.
 *  3. A request may grow while the others of its lane hold less than a limit, which rises as it
 *     grows. So the one that has grown last can always finish, and there is no deadlock.
 *  4. A lane is overdrawn by one request at most.
 *  5. A slow client never grows in an express lane, and each request can wait for its own lane.
 */
import { clock } from 'waymark/internal'
import { MemoryBudget } from './memory-budget.ts'
import type { Pace } from './pace.ts'

const ADVANCE_SHARE = 1 / 4
const SPARE_SHARE = 1 / 8
/** The express lanes of a lane have these parts of its size, besides the budget. */
const FAST_SHARE = 1 / 4
const TRIAL_SHARE = 1 / 2
const USUAL_BYTES_MAX = 2 * 1024 * 1024
/** The middle lane has the requests of clients with default settings. */
const LANES = [
  { sizeBytesMax: 64 * 1024, share: 1 / 16 },
  { sizeBytesMax: USUAL_BYTES_MAX, share: 3 / 8 },
  { sizeBytesMax: Number.POSITIVE_INFINITY, share: 3 / 16 },
] as const

export class RequestBudget extends MemoryBudget {
  /** These requests get all their memory at once, which saves copies. Nobody waits for it. */
  readonly advance: Lane = new Lane(this, ADVANCE_SHARE)
  /** The bytes of express lanes, and those by which lanes are overdrawn. They hold up no other. */
  overdrawnBytes = 0
  readonly #lanes = LANES.map(({ share }) => new Lane(this, share))

  constructor(bytesMax: number) {
    super(bytesMax, SPARE_SHARE)
  }

  override get isFull(): boolean {
    return this.heldBytes - this.overdrawnBytes >= this.bytesMax
  }

  laneOf(sizeBytes: number): Lane {
    let index = 0
    while (sizeBytes > LANES[index].sizeBytesMax) index++
    return this.#lanes[index]
  }
}

export class Lane {
  /** The express lanes for clients that have sent quickly before, and for new ones. */
  readonly fast: ExpressLane
  readonly trial: ExpressLane
  readonly #budget: RequestBudget
  readonly #bytesMax: number
  #heldBytes = 0
  readonly #waiting = new Set<() => void>()
  #isWakeDue = false

  constructor(budget: RequestBudget, share: number) {
    this.#budget = budget
    this.#bytesMax = budget.bytesMax * share
    this.fast = new ExpressLane(budget, this, this.#bytesMax * FAST_SHARE)
    this.trial = new ExpressLane(budget, this, this.#bytesMax * TRIAL_SHARE)
  }

  get freeBytes(): number {
    return this.#bytesMax - this.#heldBytes
  }

  /** Others wait for this lane, or for a budget of which it holds much. */
  get isAwaited(): boolean {
    if (this.#waiting.size > 0) return true
    const budget = this.#budget
    return budget.isAwaited && this !== budget.advance && this.#heldBytes > this.freeBytes
  }

  /**
   * Whether a request may grow. The second half of the lane is kept for those near their end: a
   * lane full of beginnings would finish one request at a time.
   * @param ownBytes it holds so many
   * @param part of its whole size that it would hold then
   * @param goOn as for whenFree(); a new request does not pass those that wait
   */
  admits(ownBytes: number, part: number, goOn: () => void): boolean {
    if (ownBytes === 0 && this.#waiting.size > 0 && !this.#waiting.has(goOn)) return false
    return this.#heldBytes - ownBytes < (this.#bytesMax * (1 + part)) / 2
  }

  take(bytes: number): void {
    this.#add(bytes)
    this.#budget.take(bytes)
  }

  give(bytes: number): void {
    this.#add(-bytes)
    this.#budget.give(bytes)
    this.wakeSoon()
  }

  #add(bytes: number): void {
    const before = Math.max(0, -this.freeBytes)
    this.#heldBytes += bytes
    this.#budget.overdrawnBytes += Math.max(0, -this.freeBytes) - before
  }

  /** Calls `goOn` whenever there may be room, until forget(). The longest wait comes first. */
  whenFree(goOn: () => void): void {
    if (this.#waiting.has(goOn)) return
    this.#waiting.add(goOn)
    this.wakeSoon()
  }

  forget(goOn: () => void): void {
    this.#waiting.delete(goOn)
  }

  wakeSoon(): void {
    if (this.#isWakeDue || this.#waiting.size === 0) return
    this.#isWakeDue = true
    clock.setImmediate(() => {
      this.#isWakeDue = false
      for (const goOn of [...this.#waiting]) goOn()
    })
  }
}

/** Takes requests for which their lane has no room, unless their clients are known to be slow. */
export class ExpressLane {
  /** The senders of the requests in this lane, but for those that wait for room. */
  readonly senders: Set<Pace> = new Set()
  readonly #budget: RequestBudget
  readonly #lane: Lane
  readonly #bytesMax: number
  #heldBytes = 0

  constructor(budget: RequestBudget, lane: Lane, bytesMax: number) {
    this.#budget = budget
    this.#lane = lane
    this.#bytesMax = bytesMax
  }

  get isAwaited(): boolean {
    return this.#lane.isAwaited
  }

  /** A larger request would overdraw the lane by too much. */
  get requestBytesMax(): number {
    return Math.max(USUAL_BYTES_MAX, this.#bytesMax)
  }

  /** As Lane.admits(). */
  admits(ownBytes: number, part: number): boolean {
    return this.#heldBytes - ownBytes < (this.#bytesMax * (1 + part)) / 2
  }

  /** Requests that wait, or have turned out slow, leave the rest of the lane to one at a time. */
  admitsAlone(ownBytes: number, sender: Pace): boolean {
    if (this.#heldBytes - ownBytes >= this.#bytesMax) return false
    for (const other of this.senders) if (other !== sender && !other.isSlow) return false
    return true
  }

  take(bytes: number): void {
    this.#heldBytes += bytes
    this.#budget.overdrawnBytes += bytes
    this.#budget.take(bytes)
  }

  give(bytes: number): void {
    this.#heldBytes -= bytes
    this.#budget.overdrawnBytes -= bytes
    this.#budget.give(bytes)
    this.#lane.wakeSoon()
  }
}
