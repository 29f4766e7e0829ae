/**
 * The replicas that clients see. The records are in the bucket, so any broker can be named as one.
 * Tools compare them with what they have asked for, and some delete a topic that differs.
 *
 * Invariants
 *  1. Replicas follow from the topic's row and the list of members, and not from who is up or who
 *     leads. So a leader may be no replica.
 *  2. A partition has as many replicas as were asked for. Where members are lacking, ids of no
 *     broker stand in, as those of dead brokers do in Kafka. Only STAND_INS_UP_TO limits that.
 *  3. When all members have racks, the voters of the partition's shard come first, since only they
 *     can serve fetches. A topic whose creator has named no factor then lists all of them.
 */
import type { Metastore } from 'waymark'
import type { Topic } from '../topics/registry-copy.ts'

/** Ids of no broker fill a list up to this length. A factor of 32 767 would blow up each answer. */
const STAND_INS_UP_TO = 16

/** The replicas by the members of one moment: make one for each request. */
export class Replicas {
  readonly #store: Metastore
  readonly #hasRacks: boolean
  /** Ascending. */
  readonly #members: readonly number[]
  readonly #standIns: number[] = []
  /** By shard: all members from its usual leader on, and then the stand-ins. */
  readonly #candidates: number[][] = []
  #voterCount: number | undefined

  constructor({ store }: { store: Metastore }) {
    const members = store.members()
    this.#store = store
    this.#hasRacks = members.every(({ rack }) => rack !== undefined)
    this.#members = members.map(({ nodeId }) => nodeId)
    for (let id = 1; this.#members.length + this.#standIns.length < STAND_INS_UP_TO; id++) {
      if (!this.#members.includes(id)) this.#standIns.push(id)
    }
  }

  /** The number of replicas of a partition without an assignment. */
  factorOf({ replicationFactor, hasDefaultFactor }: Topic): number {
    if (!hasDefaultFactor || !this.#hasRacks) return replicationFactor
    this.#voterCount ??= this.#store.preferredVotersOf(0).length
    return this.#voterCount
  }

  /** @param shard of the partition */
  of(topic: Topic, partition: number, shard: number): number[] {
    const candidates = this.#candidatesOf(shard)
    const assigned = topic.assignments?.[partition] ?? []
    if (assigned.length === 0) return candidates.slice(0, this.factorOf(topic))
    // Another member takes the place of one that was removed, or that only a source has.
    const spare = candidates.slice(0, this.#members.length).filter(id => !assigned.includes(id))
    return assigned.map(id => (this.#members.includes(id) ? id : (spare.shift() ?? id)))
  }

  /**
   * Whether a client may assign these ids: different members, also ones that are down.
   * @param shown further ids that the client has read, and may send back
   */
  canAssign(ids: readonly number[], shown: readonly number[] = []): boolean {
    const isKnown = (id: number): boolean => this.#members.includes(id) || shown.includes(id)
    return ids.length > 0 && ids.every(isKnown) && new Set(ids).size === ids.length
  }

  #candidatesOf(shard: number): number[] {
    if (this.#candidates[shard] === undefined) {
      const members = this.#members
      const first = members.indexOf(this.#store.preferredLeaderOf(shard))
      const inTurn = [...members.slice(first), ...members.slice(0, first)]
      const voters = this.#hasRacks ? this.#store.preferredVotersOf(shard) : []
      this.#candidates[shard] = [...new Set([...voters, ...inTurn]), ...this.#standIns]
    }
    return this.#candidates[shard]
  }
}
