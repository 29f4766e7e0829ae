/**
 * Chooses the members whom a node asks whether they do better with a part. A good witness has the
 * node's load, as the other voters of its shards do, but not its trouble. Troubles are shared by a
 * rack, by neighbours in the circle of members, which may be on one host, and by members that have
 * failed the same trial a moment ago.
 */

const WITNESSES_MAX = 4
/** Health.shouldBeAvoided needs two. One of two that passes is still enough to lose a round. */
const WITNESSES_MIN = 2

export interface Surroundings {
  readonly nodeId: number
  /** All members, ascending. */
  readonly members: readonly number[]
  /** The members that can be asked. */
  readonly able: readonly number[]
  /** The voters of this node's shards. */
  readonly voters: ReadonlySet<number>
  readonly rackOf: (member: number) => string | undefined
}

/** The choice for one part. */
export class WitnessChoice {
  /** Members that have not passed, in the rounds of the present trouble. */
  readonly #failed = new Set<number>()
  readonly #otherEnd: number | undefined

  /** @param otherEnd of a link, whose rack may share the trouble too */
  constructor(otherEnd?: number) {
    this.#otherEnd = otherEnd
  }

  choose(around: Surroundings): number[] {
    const { nodeId, able, rackOf } = around
    if (able.every(member => this.#failed.has(member))) this.#failed.clear()
    const troubled = [rackOf(nodeId), rackOf(this.#otherEnd ?? nodeId)]
    const isApart = (member: number): boolean => !troubled.includes(rackOf(member))
    const ordered = nearAndFar(around)
    const fresh = ordered.filter(member => !this.#failed.has(member))
    const best = fresh.some(isApart) ? fresh.filter(isApart) : fresh
    const racks = [...new Set(best.map(rackOf))]
    const byRack = racks.map(rack => best.filter(member => rackOf(member) === rack))
    const count = Math.max(WITNESSES_MIN, Math.min(WITNESSES_MAX, best.length))
    return [...new Set([...alternating(byRack), ...fresh, ...ordered])].slice(0, count)
  }

  /** The next rounds ask others, as long as there are any. */
  noteFailure(member: number): void {
    this.#failed.add(member)
  }
}

/** The able members: in turn the nearest voter, and the farthest of the others. */
function nearAndFar({ nodeId, members, able, voters }: Surroundings): number[] {
  const own = members.indexOf(nodeId)
  const distanceOf = (member: number): number => {
    const apart = Math.abs(members.indexOf(member) - own)
    return Math.min(apart, members.length - apart)
  }
  const nearest = able.toSorted((a, b) => distanceOf(a) - distanceOf(b))
  const others = nearest.filter(member => !voters.has(member)).reverse()
  return alternating([nearest.filter(member => voters.has(member)), others])
}

/** The first of each list, then the second of each, and so on. */
function alternating(lists: readonly (readonly number[])[]): number[] {
  return lists.flat().flatMap((_, depth) => lists.flatMap(list => list.at(depth) ?? []))
}
