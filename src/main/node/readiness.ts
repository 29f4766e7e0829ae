/**
 * Decides when `/healthz?caughtUp` passes: an operator may then stop another node.
 *
 * Invariants
 *  1. Only a member is ready, and only once it votes in the shards that it should have.
 *  2. Each of its replicas has what the leader had committed at some time after this node last
 *     connected to a member. That target is fixed, so a node under steady load reaches it.
 *  3. A member stays ready, so the probe does not fail under load or while other nodes are added,
 *     and costs the other members nothing.
 */
import { clock } from '../../shared/clock.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { candidatesOf } from '../replication/placement.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import type { Overview, ShardOverview } from './overview.ts'

/**
 * A change of members makes its learners at once. A shard that does not for this long has settled
 * on other voters, for example because this node was down during the last change.
 */
const PLACEMENT_MS = 10_000

export type ReadinessState = 'not a member' | 'joining' | 'catching up' | 'ok'

export interface ReadinessOptions {
  readonly node: Pick<ClusterNode, 'nodeId' | 'memberStatus' | 'connects'>
  readonly shards: readonly Pick<LocalShard, 'visibleSequence'>[]
  readonly replicationFactor: number
  readonly overview: () => Promise<Overview>
}

export class Readiness {
  readonly #options: ReadinessOptions
  /** The sequences of invariant 2 by shard, and the node's count of connects when they were set. */
  #targets = { connects: 0, sequences: new Map<number, number>() }
  /** Since when a shard that this node should have has had no replica here. */
  #unplacedSince: number | undefined
  #isReady = false

  constructor(options: ReadinessOptions) {
    this.#options = options
  }

  async state(): Promise<ReadinessState> {
    const { node, overview } = this.#options
    this.#isReady &&= node.memberStatus().some(({ nodeId }) => nodeId === node.nodeId)
    if (this.#isReady) return 'ok'
    const { connects } = node
    if (connects !== this.#targets.connects) this.#targets = { connects, sequences: new Map() }
    const { sequences } = this.#targets
    const state = this.#judge(await overview(), sequences)
    this.#isReady ||= state === 'ok'
    return state
  }

  #judge(overview: Overview, targets: Map<number, number>): ReadinessState {
    const { nodeId, members, shards } = overview
    if (!members.some(one => one.nodeId === nodeId)) return 'not a member'
    const own = shards.flatMap(shard => {
      const replica = shard.replicas.find(one => one.nodeId === nodeId)
      return replica === undefined ? [] : [{ shard, replica }]
    })
    if (own.some(({ replica }) => !replica.isVoter)) return 'joining'
    // Without a leader, nobody has confirmed that this node is a member.
    if (shards.every(({ leader }) => leader === null)) return 'catching up'
    const missing = shards.filter(shard => !own.some(one => one.shard === shard))
    if (this.#awaitsPlacement(overview, missing)) return 'joining'
    const behind = own.filter(({ shard: { shard, leader, committedSequence }, replica }) => {
      if (leader === null || replica.lagEntries === null) return true
      const target = targets.get(shard) ?? committedSequence
      targets.set(shard, target)
      return this.#options.shards[shard].visibleSequence < target
    })
    return behind.length === 0 ? 'ok' : 'catching up'
  }

  /** @param missing the shards of which this node has no replica */
  #awaitsPlacement({ nodeId, members, shards }: Overview, missing: ShardOverview[]): boolean {
    const byId = new Map(members.map(member => [member.nodeId, member]))
    const isUp = (id: number): boolean => byId.get(id)?.isUp === true
    const voters = Math.min(this.#options.replicationFactor, members.length)
    const isAmongFirst = (ids: readonly number[]): boolean => ids.indexOf(nodeId) < voters
    const candidates = ({ shard }: ShardOverview): number[] =>
      candidatesOf(shard, [...byId.keys()], id => byId.get(id)?.rack)
    // A lost node is still a member while this one replaces it.
    if (!missing.some(shard => isAmongFirst(candidates(shard).filter(isUp)))) return false
    const isNeeded = (shard: ShardOverview): boolean =>
      isAmongFirst(candidates(shard)) &&
      shard.replicas.filter(one => one.isVoter && isUp(one.nodeId)).length < voters
    if (missing.length === shards.length && missing.some(isNeeded)) return true
    this.#unplacedSince ??= clock.monotonicMs()
    return clock.monotonicMs() - this.#unplacedSince < PLACEMENT_MS
  }
}
