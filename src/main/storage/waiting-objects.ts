/**
 * The unused objects of a shard that the collector has read and cannot collect yet. They are kept
 * by what they wait for, so that a round does not read them again before then.
 *
 * Invariant: an id stays until takeDue() returns it, which is at the latest when it is due. Ids
 * may come early, because memory is bounded. Only an object's row permits its deletion.
 */
import { type IdRange, IdRanges } from './id-ranges.ts'

const GROUPS_MAX = 32
const GROUP_RANGES = 256

/** The limits up to which a round may collect objects. */
export interface Horizon {
  /** An object is garbage if its row at this sequence says so. */
  readonly objectsUpTo: number
  /** Preregistrations made until then expire. */
  readonly madeBy: number
  readonly hasElder: boolean
}

export class WaitingObjects {
  /** By the sequence of the row. */
  readonly garbage: IdQueue = new IdQueue()
  /** By the time of the preregistration. */
  readonly preregistered: IdQueue = new IdQueue()
  /** Shared objects that are due, but for an elder. */
  heldByElder: IdRanges = new IdRanges()

  /** The ranges of this class are unsorted, and may overlap. */
  all(): IdRange[] {
    return this.due({ objectsUpTo: Infinity, madeBy: Infinity, hasElder: false })
  }

  due({ objectsUpTo, madeBy, hasElder }: Horizon): IdRange[] {
    const shared = hasElder ? [] : this.heldByElder.list()
    return [...this.garbage.upTo(objectsUpTo), ...this.preregistered.upTo(madeBy), ...shared]
  }

  takeDue(horizon: Horizon): IdRange[] {
    const due = this.due(horizon)
    this.garbage.dropUpTo(horizon.objectsUpTo)
    this.preregistered.dropUpTo(horizon.madeBy)
    if (!horizon.hasElder) this.heldByElder = new IdRanges()
    return due
  }
}

interface Group {
  leastKey: number
  readonly ids: IdRanges
}

/** A calendar queue: ids with nearby keys form a group, which leaves with its least key. */
export class IdQueue {
  /** By the start of their interval of keys. */
  readonly #groups = new Map<number, Group>()
  #width = 1

  /** null if the queue is empty. */
  get leastKey(): number | null {
    const keys = Array.from(this.#groups.values(), group => group.leastKey)
    return keys.length === 0 ? null : Math.min(...keys)
  }

  add(id: string, key: number): void {
    this.#groupOf(key).ids.add(id)
    while (this.#groups.size > GROUPS_MAX) this.#widen()
  }

  upTo(key: number): IdRange[] {
    const due = [...this.#groups.values()].filter(group => group.leastKey <= key)
    return due.flatMap(group => group.ids.list())
  }

  dropUpTo(key: number): void {
    for (const [start, { leastKey }] of this.#groups) {
      if (leastKey <= key) this.#groups.delete(start)
    }
    // After a long backlog, its wide intervals would put all new ids into one group.
    if (this.#groups.size < GROUPS_MAX / 4) this.#width = 1
  }

  #groupOf(key: number): Group {
    const start = key - (key % this.#width)
    const group = this.#groups.get(start) ?? { leastKey: key, ids: new IdRanges([], GROUP_RANGES) }
    group.leastKey = Math.min(group.leastKey, key)
    this.#groups.set(start, group)
    return group
  }

  #widen(): void {
    const groups = [...this.#groups.values()]
    this.#groups.clear()
    this.#width *= 2
    for (const { leastKey, ids } of groups) this.#groupOf(leastKey).ids.addAll(ids.list())
  }
}
