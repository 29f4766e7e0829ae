/**
 * Limits a broker's reads of the bucket by their bytes, in the places that the metastore counts
 * too (placesOfRead): 16 large reads run side by side, or 128 small ones. It orders them by their
 * rank (read-rank.ts), and gives each the metastore's priority.
 *
 * Invariants
 *  1. New records have all places, whatever backlogs have taken.
 *  2. Backlogs get the places that new records leave, and always a quarter.
 *  3. First extents pass later ones, but only so many in a row. Each rank keeps its order.
 *  4. No read ahead is asked for while three quarters of the places are spoken for.
 *  5. Upkeep takes no place, and waits while consumers want all.
 *  6. While new records are expected, later extents keep within their window (backlog-window.ts).
 */
import type { Priority } from 'waymark'
import { placesOfRead } from 'waymark/internal'
import { BacklogWindow } from './backlog-window.ts'
import { isBefore, type Rank } from './read-rank.ts'

const PLACES = 16
const PLACES_AHEAD = 12
const BACKLOG_PLACES_MIN = 4
const PASSES_MAX = 8
/** First extents pass the metastore's queue of backlogs too, in so many places. */
const PASSING_PLACES = 2

/** One read, from run() to its end. */
export interface Turn {
  readonly sizeBytes: number
  rank: Rank
}

type Begin = (priority: Priority) => void

export class ReadPlaces {
  readonly window: BacklogWindow = new BacklogWindow(PLACES_AHEAD)
  /** The places of the reads that run. */
  readonly #taken: Record<Rank, number> = { new: 0, first: 0, later: 0 }
  /** The places of the reads that run or wait. */
  #wanted = 0
  readonly #waiting: Record<Rank, Map<Turn, Begin>> = {
    new: new Map(),
    first: new Map(),
    later: new Map(),
  }
  /** The first extents that have begun in a row while a later one waited. */
  #passes = 0
  readonly #waitingLast: (() => void)[] = []
  #isClosed = false

  get hasRoomAhead(): boolean {
    return this.#wanted < PLACES_AHEAD && !this.#isClosed
  }

  /** Calls `read` at once if there is room. */
  async run<T>(turn: Turn, read: (priority: Priority) => Promise<T>): Promise<T> {
    const places = placesOfRead(turn.sizeBytes)
    if (this.#taken.first + this.#taken.later === 0) this.window.narrowIfIdle()
    this.#wanted += places
    const priority =
      this.#waiting[turn.rank].size === 0 && this.#hasRoom(turn.rank)
        ? this.#take(turn)
        : await new Promise<Priority>(begin => this.#waiting[turn.rank].set(turn, begin))
    try {
      return await read(priority)
    } finally {
      if (turn.rank !== 'new') this.window.widen(places)
      this.#wanted -= places
      this.#taken[turn.rank] -= places
      this.#beginWaiting()
    }
  }

  /** Moves a read that still waits to a more urgent rank. */
  raise(turn: Turn, rank: Rank): void {
    const begin = this.#waiting[turn.rank].get(turn)
    if (begin === undefined || !isBefore(rank, turn.rank)) return
    this.#waiting[turn.rank].delete(turn)
    turn.rank = rank
    this.#waiting[rank].set(turn, begin)
    this.#beginWaiting()
  }

  /** Takes a read that still waits out of its queue. Its run() never settles. */
  withdraw(turn: Turn): void {
    if (!this.#waiting[turn.rank].delete(turn)) return
    this.#wanted -= placesOfRead(turn.sizeBytes)
    if (this.#wanted < PLACES) this.#wakeLast()
  }

  /** Calls `read` when consumers leave room, or after close(). */
  async runLast<T>(read: () => Promise<T>): Promise<T> {
    while (this.#wanted >= PLACES && !this.#isClosed) {
      await new Promise<void>(resolve => this.#waitingLast.push(resolve))
    }
    return await read()
  }

  close(): void {
    this.#isClosed = true
    this.#wakeLast()
  }

  #hasRoom(rank: Rank): boolean {
    const taken = this.#taken
    if (rank === 'new') return taken.new < PLACES
    if (rank === 'later' && taken.later >= this.window.places) return false
    return taken.first + taken.later < Math.max(PLACES - taken.new, BACKLOG_PLACES_MIN)
  }

  #take({ rank, sizeBytes }: Turn): Priority {
    const passes = rank === 'new' || (rank === 'first' && this.#taken.first < PASSING_PLACES)
    this.#taken[rank] += placesOfRead(sizeBytes)
    return passes ? 'read' : 'backlog'
  }

  #beginWaiting(): void {
    const waiting = this.#waiting
    while (waiting.new.size > 0 && this.#hasRoom('new')) this.#beginOldest('new')
    for (;;) {
      const hasLater = waiting.later.size > 0 && this.#hasRoom('later')
      const hasFirst = waiting.first.size > 0 && this.#hasRoom('first')
      if (!hasFirst && !hasLater) break
      const isFirst = hasFirst && (!hasLater || this.#passes < PASSES_MAX)
      this.#beginOldest(isFirst ? 'first' : 'later')
      this.#passes = isFirst && hasLater ? this.#passes + 1 : 0
    }
    if (this.#waitingLast.length > 0 && this.#wanted < PLACES) this.#wakeLast()
  }

  #beginOldest(rank: Rank): void {
    const [[turn, begin]] = this.#waiting[rank]
    this.#waiting[rank].delete(turn)
    begin(this.#take(turn))
  }

  #wakeLast(): void {
    for (const wake of this.#waitingLast.splice(0)) wake()
  }
}
