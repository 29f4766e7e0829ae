/**
 * The order of one shard's calls while a write waits for the bucket.
 *
 * A call waits for the earlier writes whose footprints (footprints.ts) meet its own. By default
 * every footprint is the whole shard, so nothing passes. With `writeOrder: 'partition'` a
 * footprint names what a call depends on or changes. Then the final state is that of the calls in
 * their order, but the states before it, which crashes, snapshots, watches and replicas see, may
 * have only the later call.
 *
 * No call waits for a read. A held read runs before the later writes that wait for the same write,
 * and sees those that have passed that write meanwhile.
 */
import { type Footprint, isWide, widerThan } from './footprints.ts'

/** The place of a call that waits, for the bucket or for earlier calls. */
export interface Turn<R> {
  readonly request: R
  readonly footprint: Footprint
  /** How many earlier calls it waits for. */
  blockers: number
  readonly followers: Turn<R>[]
}

export class CallOrder<R> {
  /** By key: the newest call that holds it. That one waits for all earlier ones that do. */
  readonly #newest = new Map<string, Turn<R>>()
  #turns = 0

  get isEmpty(): boolean {
    return this.#turns === 0
  }

  /** Whether a call with this key has to wait. */
  isHeld(key: string): boolean {
    if (isWide(key)) return this.#holdersOf([key]).size > 0
    return this.#newest.has(key) || widerThan(key).some(wider => this.#newest.has(wider))
  }

  /** Adds a call behind all others. */
  enter(request: R, footprint: Footprint): Turn<R> {
    const holders = this.#holdersOf(footprint.keys)
    const turn = { request, footprint, blockers: holders.size, followers: [] }
    for (const holder of holders) holder.followers.push(turn)
    if (footprint.holds) for (const key of footprint.keys) this.#newest.set(key, turn)
    this.#turns++
    return turn
  }

  /**
   * A call that waited for no other has taken effect, or failed.
   * @returns those that may run now
   */
  leave(turn: Turn<R>): R[] {
    if (turn.blockers !== 0) throw new Error('a call has ended while earlier calls block it')
    for (const key of turn.footprint.keys) {
      if (this.#newest.get(key) === turn) this.#newest.delete(key)
    }
    this.#turns--
    return turn.followers.filter(next => --next.blockers === 0).map(({ request }) => request)
  }

  #holdersOf(keys: readonly string[]): Set<Turn<R>> {
    const holders = new Set<Turn<R>>()
    for (const key of keys) {
      const narrower = isWide(key)
        ? [...this.#newest.keys()].filter(one => one.startsWith(key))
        : []
      for (const met of [key, ...widerThan(key), ...narrower]) {
        const holder = this.#newest.get(met)
        if (holder !== undefined) holders.add(holder)
      }
    }
    return holders
  }
}
