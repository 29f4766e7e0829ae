/**
 * Limits the later extents of backlogs while other consumers get their new records from the bucket.
 * No rank helps against gets that are sent already: they share the I/O threads and the link with
 * that of a new record, and a burst of them opens a connection each. So a backlog starts with one
 * get, widens its window as gets end, and leaves some places free. A lone backlog has no limit.
 */
import { clock, placesOfRead } from 'waymark/internal'

/** New records are expected for so long after a consumer has asked for some. */
const EXPECTED_MS = 5000
/** After such a pause, backlogs start slowly again. */
const IDLE_MS = 2000
/** The window grows by this factor with each round trip. */
const GROWTH = 8
const ONE_GET = placesOfRead(1)

export class BacklogWindow {
  readonly #placesMax: number
  #places = ONE_GET
  #widenedAt = Number.NEGATIVE_INFINITY
  #expectedUntil = Number.NEGATIVE_INFINITY

  constructor(placesMax: number) {
    this.#placesMax = placesMax
  }

  /** A further get may begin while those under way have fewer places. */
  get places(): number {
    return clock.monotonicMs() < this.#expectedUntil ? this.#places : Number.POSITIVE_INFINITY
  }

  expectNewRecords(): void {
    this.#expectedUntil = clock.monotonicMs() + EXPECTED_MS
  }

  /** A get of a backlog with so many places has ended. */
  widen(places: number): void {
    this.#places = Math.min(this.#placesMax, this.#places + (GROWTH - 1) * places)
    this.#widenedAt = clock.monotonicMs()
  }

  /** Call it only while no get of a backlog is under way. */
  narrowIfIdle(): void {
    if (clock.monotonicMs() > this.#widenedAt + IDLE_MS) this.#places = ONE_GET
  }
}
