/**
 * Limits a broker's reads of the bucket by their bytes, in the places that the metastore counts
 * too (placesOfRead): 16 large reads run side by side, or 128 small ones.
 *
 * Invariants
 *  1. Reads begin in their order, and only while less than all places are taken.
 *  2. No read ahead is asked for while three quarters of the places are spoken for.
 *  3. Upkeep takes no place, and waits while consumers want all.
 */
import { placesOfRead, Queue } from 'waymark/internal'

const PLACES = 16
const PLACES_AHEAD = 12

export class ReadPlaces {
  /** The places of the reads that run, and of those that run or wait. */
  #taken = 0
  #wanted = 0
  readonly #waiting = new Queue<{ readonly places: number; begin(): void }>()
  readonly #waitingLast: (() => void)[] = []
  #isClosed = false

  get hasRoomAhead(): boolean {
    return this.#wanted < PLACES_AHEAD && !this.#isClosed
  }

  /** Calls `read` at once if there is room. */
  async run<T>(sizeBytes: number, read: () => Promise<T>): Promise<T> {
    const places = placesOfRead(sizeBytes)
    this.#wanted += places
    if (this.#taken < PLACES) this.#taken += places
    else await new Promise<void>(begin => this.#waiting.push({ places, begin }))
    try {
      return await read()
    } finally {
      this.#wanted -= places
      this.#taken -= places
      this.#beginWaiting()
    }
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

  #beginWaiting(): void {
    while (this.#taken < PLACES) {
      const next = this.#waiting.shift()
      if (next === undefined) break
      this.#taken += next.places
      next.begin()
    }
    if (this.#waitingLast.length > 0 && this.#wanted < PLACES) this.#wakeLast()
  }

  #wakeLast(): void {
    for (const wake of this.#waitingLast.splice(0)) wake()
  }
}
