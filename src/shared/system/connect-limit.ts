/**
 * How long the connections of one agent may take to open. A short limit gives up on a dead address
 * soon, but every retry would fail alike behind a slow link or proxy. So a timeout raises it.
 */
import { clock } from '../clock.ts'

const RAISED_FACTOR = 3
const RAISED_FOR_MS = 60_000

export class ConnectLimit {
  readonly #usualMs: number
  #raisedUntil = Number.NEGATIVE_INFINITY

  constructor(usualMs: number) {
    this.#usualMs = usualMs
  }

  get ms(): number {
    return clock.monotonicMs() < this.#raisedUntil ? RAISED_FACTOR * this.#usualMs : this.#usualMs
  }

  raise(): void {
    this.#raisedUntil = clock.monotonicMs() + RAISED_FOR_MS
  }
}
