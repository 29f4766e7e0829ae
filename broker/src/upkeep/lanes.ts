/**
 * Upkeep's work on many partitions, beside clients. Reads that memory answers never let the event
 * loop turn, and hundreds of cold ones come back in the same moment. Producers would wait for both.
 */
import { clock, nextTurn } from 'waymark/internal'

export const LANES = 8
/** After this time no further item begins before the event loop has turned. */
const SLICE_MS = 0.5

/**
 * As Promise.all() of `work` for each item, with at most LANES under way.
 * @throws the first failure; then no further item begins
 */
export async function inLanes<T, R>(
  items: Iterable<T>,
  work: (item: T, i: number) => Promise<R>,
): Promise<R[]> {
  const results: R[] = []
  const slice = new Slice()
  // The lanes share this generator. A lane that fails ends it for all.
  const left = numbered(items)
  const lane = async (): Promise<void> => {
    for (const [item, i] of left) {
      results[i] = await work(item, i)
      if (slice.isOver) await slice.next()
    }
  }
  await Promise.all(Array.from({ length: LANES }, lane))
  return results
}

function* numbered<T>(items: Iterable<T>): Generator<[T, number]> {
  let i = 0
  for (const item of items) yield [item, i++]
}

class Slice {
  #endsAt = clock.monotonicMs() + SLICE_MS
  #next: Promise<void> | undefined

  get isOver(): boolean {
    return clock.monotonicMs() > this.#endsAt
  }

  next(): Promise<void> {
    this.#next ??= nextTurn().then(() => {
      this.#next = undefined
      this.#endsAt = clock.monotonicMs() + SLICE_MS
    })
    return this.#next
  }
}
