/**
 * The budget of requests, which also counts those that are still arriving. A client can send these
 * as slowly as it likes, so they are kept in lanes by their size, and each lane has a limit.
 *
 * Invariants
 *  1. Unfinished requests never fill the budget: a request that has come whole waits only for
 *     requests that the broker works on.
 *  2. Outside the lane `advance`, a request holds less than twice the bytes that have come.
 *  3. A request may grow while the others of its lane hold less than a limit, which rises as it
 *     grows. So the one that has grown last can always finish, and there is no deadlock.
 *  4. A lane is overdrawn by one request at most.
 */
import { clock } from 'waymark/internal'
import { MemoryBudget } from './memory-budget.ts'

const ADVANCE_SHARE = 1 / 4
/** The middle lane has the requests of clients with default settings. */
const LANES = [
  { sizeBytesMax: 64 * 1024, share: 1 / 16 },
  { sizeBytesMax: 2 * 1024 * 1024, share: 3 / 8 },
  { sizeBytesMax: Number.POSITIVE_INFINITY, share: 3 / 16 },
] as const

export class RequestBudget extends MemoryBudget {
  /** These requests get all their memory at once, which saves copies. Nobody waits for it. */
  readonly advance: Lane = new Lane(this, ADVANCE_SHARE)
  /** The bytes by which lanes are overdrawn. They hold up only their own lane. */
  overdrawnBytes = 0
  readonly #lanes = LANES.map(({ share }) => new Lane(this, share))

  override get isFull(): boolean {
    return this.heldBytes - this.overdrawnBytes >= this.bytesMax
  }

  /** The lane for a request that begins now. */
  laneOf(sizeBytes: number): Lane {
    if (2 * sizeBytes <= this.advance.freeBytes) return this.advance
    let index = 0
    while (sizeBytes > LANES[index].sizeBytesMax) index++
    return this.#lanes[index]
  }
}

export class Lane {
  readonly #budget: RequestBudget
  readonly #bytesMax: number
  #heldBytes = 0
  readonly #waiting = new Set<() => void>()
  #isWakeDue = false

  constructor(budget: RequestBudget, share: number) {
    this.#budget = budget
    this.#bytesMax = budget.bytesMax * share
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
    if (this.#waiting.size > 0) this.#wakeSoon()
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
    this.#wakeSoon()
  }

  forget(goOn: () => void): void {
    this.#waiting.delete(goOn)
  }

  #wakeSoon(): void {
    if (this.#isWakeDue) return
    this.#isWakeDue = true
    clock.setImmediate(() => {
      this.#isWakeDue = false
      for (const goOn of [...this.#waiting]) goOn()
    })
  }
}
