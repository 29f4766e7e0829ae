/**
 * A pass's work on many partitions, beside clients. Reads that memory answers never let the event
 * loop turn, and hundreds of cold ones come back in the same moment. Producers would wait for both.
 * So a pass begins with few partitions at a time, and takes more only when it turns out to be long.
 */
import { clock, nextTurn } from 'waymark/internal'

const LANES_MIN = 3
const LANES_MAX = 32
/** A pass gets one more lane after each such time. */
const WIDENING_MS = 2000
/** After this time no further item begins before the event loop has turned. */
const SLICE_MS = 0.5

export class Lanes {
  readonly #begunAt = clock.monotonicMs()
  #sliceEndsAt = this.#begunAt + SLICE_MS
  #turn: Promise<void> | undefined
  readonly #firstWidth: number

  /** @param isUnpaced the pass has all lanes from its beginning */
  constructor(isUnpaced = false) {
    this.#firstWidth = isUnpaced ? LANES_MAX : LANES_MIN
  }

  /**
   * As Promise.all() of `work` for each item, with few of them under way.
   * @throws the first failure, when the items under way have ended
   */
  async map<T, R>(items: Iterable<T>, work: (item: T, i: number) => Promise<R>): Promise<R[]> {
    const results: R[] = []
    const failures: unknown[] = []
    const lanes: Promise<unknown>[] = []
    // The lanes share this generator. A lane that fails ends it for all.
    const left = numbered(items)
    const lane = async (): Promise<void> => {
      for (const [item, i] of left) {
        results[i] = await work(item, i)
        if (clock.monotonicMs() > this.#sliceEndsAt) await this.#nextSlice()
        widen()
      }
    }
    const widen = (): void => {
      while (lanes.length < this.#width) lanes.push(lane().catch(error => failures.push(error)))
    }
    widen()
    for (const one of lanes) await one
    if (failures.length > 0) throw failures[0]
    return results
  }

  get #width(): number {
    const added = Math.floor((clock.monotonicMs() - this.#begunAt) / WIDENING_MS)
    return Math.min(LANES_MAX, this.#firstWidth + added)
  }

  #nextSlice(): Promise<void> {
    this.#turn ??= nextTurn().then(() => {
      this.#turn = undefined
      this.#sliceEndsAt = clock.monotonicMs() + SLICE_MS
    })
    return this.#turn
  }
}

function* numbered<T>(items: Iterable<T>): Generator<[T, number]> {
  let i = 0
  for (const item of items) yield [item, i++]
}
