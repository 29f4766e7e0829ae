/** Limits how many tasks run at a time. The others wait, first come, first served. */
export class Slots {
  #free: number
  readonly #waiting: (() => void)[] = []

  constructor(count: number) {
    this.#free = count
  }

  /** @param work has a slot until it ends, or until it calls `release` */
  async run<T>(work: (release: () => void) => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>(resolve => this.#waiting.push(resolve))
    let isReleased = false
    const release = (): void => {
      if (isReleased) return
      isReleased = true
      // The slot goes straight to the next task, so that no later one can take it.
      const next = this.#waiting.shift()
      if (next === undefined) this.#free++
      else next()
    }
    try {
      return await work(release)
    } finally {
      release()
    }
  }
}

/**
 * Calls `work` for all items, in their order, at most `atOnce` at a time.
 * @returns the results in the order of the items
 * @throws the first failure. Calls under way continue, and no other begins
 */
export async function inParallel<T, R>(
  items: readonly T[],
  atOnce: number,
  work: (item: T, i: number) => Promise<R>,
): Promise<R[]> {
  const slots = new Slots(atOnce)
  let hasFailed = false
  return await Promise.all(
    items.map((item, i) =>
      slots.run(async () => {
        if (hasFailed) throw new Error('an earlier item has failed')
        try {
          return await work(item, i)
        } catch (error) {
          hasFailed = true
          throw error
        }
      }),
    ),
  )
}
