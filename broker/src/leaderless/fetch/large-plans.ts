/**
 * Lets only a few fetches work on large plans at a time. Fetches share the thread in turns, so a
 * crowd would keep millions of extents alive, and their garbage collection would block Raft.
 */
import { type FetchPlan, MetastoreError } from 'waymark'
import { Condition } from '../collections.ts'

export type Plans = readonly (FetchPlan | MetastoreError)[]

/** A consumer that lacks two extents of each of 10 000 partitions never waits. */
const SMALL_EXTENTS_MAX = 20_000
const AT_ONCE = 2

export class LargePlans {
  readonly #freed = new Condition()
  #count = 0

  /** Makes a plan and uses it. A large plan that has to wait is dropped, and made again. */
  async run<T>(
    plan: (isAgain: boolean) => Plans | Promise<Plans>,
    use: (plans: Plans) => Promise<T>,
    signal: AbortSignal,
  ): Promise<T> {
    let plans: Plans | undefined = await plan(false)
    if (extentCountOf(plans) <= SMALL_EXTENTS_MAX) return await use(plans)
    while (this.#count === AT_ONCE) {
      plans = undefined
      await this.#freed.wait()
      signal.throwIfAborted()
    }
    this.#count++
    try {
      return await use(plans ?? (await plan(true)))
    } finally {
      this.#count--
      this.#freed.notify()
    }
  }
}

function extentCountOf(plans: Plans): number {
  let count = 0
  for (const plan of plans) if (!(plan instanceof MetastoreError)) count += plan.extents.length
  return count
}
