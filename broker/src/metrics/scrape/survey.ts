/** A result that takes many reads of the metastore, and that scrapes therefore share and reuse. */
import { clock } from 'waymark/internal'
import { waitUntil } from '../../base/ending.ts'

/** A survey of up to so many rows is made again for each scrape. */
const FEW_ROWS = 1000
/** A larger one is kept so long for each row: many times what the row has cost. */
const KEPT_MS_A_ROW = 2
/** A scrape waits so long for a survey, and then takes the one before. */
const PATIENCE_MS = 2000
/** After so long a survey counts as stuck, and the one before is not given any more. */
const STUCK_MS = 300_000

export interface Surveyed {
  /** The rows that were read for this result. */
  readonly rows: number
}

export class Survey<T extends Surveyed> {
  readonly #read: () => Promise<T>
  readonly #onFailure: (error: unknown) => void
  #last: T | undefined
  #reading: Promise<void> | undefined
  #begunAt = 0
  #keptUntil = Number.NEGATIVE_INFINITY

  constructor(read: () => Promise<T>, onFailure: (error: unknown) => void) {
    this.#read = read
    this.#onFailure = onFailure
  }

  /** Never rejects. undefined: the last survey has failed or is stuck, or none has ended yet. */
  async result(): Promise<T | undefined> {
    const now = clock.monotonicMs()
    if (now < this.#keptUntil) return this.#last
    this.#reading ??= this.#renew().finally(() => {
      this.#reading = undefined
    })
    await waitUntil(now + PATIENCE_MS, this.#reading)
    if (this.#reading !== undefined && now - this.#begunAt > STUCK_MS) this.#last = undefined
    return this.#last
  }

  async #renew(): Promise<void> {
    this.#begunAt = clock.monotonicMs()
    try {
      this.#last = await this.#read()
      const { rows } = this.#last
      if (rows > FEW_ROWS) this.#keptUntil = clock.monotonicMs() + rows * KEPT_MS_A_ROW
    } catch (error) {
      // A missing value is better than one that never changes again.
      this.#last = undefined
      this.#onFailure(error)
    }
  }
}
