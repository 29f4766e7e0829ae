/**
 * Hands the leadership of shards to other members: by call, when this node closes, and from time to
 * time to the voter that should lead a shard (usual-leader.ts), so that all lead equally many.
 */

import { invalidRequest, MetastoreError } from '../../codec/errors.ts'
import { clock, sleep } from '../../shared/clock.ts'
import { Loop } from '../base/loop.ts'
import type { RaftNode } from '../replication/raft-node.ts'
import type { LocalShard } from '../shard/local-shard.ts'
import type { Tenure } from '../shard/tenure.ts'

/** How often a node that replays its log is asked whether it is ready to lead. */
const READY_LOOK_MS = 20
/** How often a node that closes looks for a voter that is ready to lead. */
const LEAVE_LOOK_MS = 5

export interface LeadershipOptions {
  readonly nodeId: number
  readonly node: RaftNode
  readonly shards: readonly LocalShard[]
  readonly electionTimeoutMs: number
  readonly isReachable: (member: number) => boolean
  readonly usualLeaderOf: (shard: number) => number | undefined
  /** See Members.isReady(). */
  readonly isReady: (member: number, shard: number, asUsual?: boolean) => Promise<boolean>
}

export class Leadership {
  readonly #options: LeadershipOptions
  /** Until when balance() leaves a tenure alone; see keep(). */
  readonly #keptUntil = new WeakMap<Tenure, number>()
  #balancing: Loop | undefined
  #isClosed = false

  constructor(options: LeadershipOptions) {
    this.#options = options
  }

  /** @param intervalMs between two calls of balance() */
  start(intervalMs: number): void {
    // If a hand-over fails, this node still leads the shard, and the next run tries again.
    const onFailure = (): void => {}
    this.#balancing = new Loop({ work: () => this.balance(), intervalMs, onFailure })
    this.#balancing.start()
  }

  close(): void {
    this.#isClosed = true
    void this.#balancing?.close()
  }

  /** Hands over one shard that another voter should lead, if that voter is ready. */
  async balance(): Promise<void> {
    const { nodeId, shards, usualLeaderOf } = this.#options
    for (const { number, tenure } of shards) {
      if (tenure === undefined || clock.monotonicMs() < (this.#keptUntil.get(tenure) ?? 0)) continue
      const target = usualLeaderOf(number)
      if (target === undefined || target === nodeId) continue
      if (!(await this.#canLead(number, target, true))) continue
      return await this.handOver(number, target)
    }
  }

  /**
   * An operator has moved a shard to `leader`: balance() leaves it there for `durationMs`, or until
   * the next election.
   * @returns false when this node is not `leader`
   */
  keep(shard: number, leader: number, durationMs: number): boolean {
    const { tenure } = this.#options.shards[shard]
    if (leader !== this.#options.nodeId || tenure === undefined) return false
    this.#keptUntil.set(tenure, clock.monotonicMs() + durationMs)
    return true
  }

  /** Whether a voter is connected, has the whole log and has replayed it. */
  async #canLead(shard: number, voter: number, asUsual = false): Promise<boolean> {
    const { node, isReachable, isReady } = this.#options
    const { progress, commit } = node.status(shard)
    const known = progress.get(voter)
    const hasLog = known?.isActive === true && known.match >= commit
    return hasLog && isReachable(voter) && (await isReady(voter, shard, asUsual))
  }

  /**
   * Hands a shard that this node leads over to another voter. Writes under way are answered first,
   * and new ones wait for the new leader.
   * @throws INVALID_REQUEST for a node that is no voter; UNAVAILABLE when it does not take over
   */
  async handOver(
    shard: number,
    target: number,
    timeoutMs: number = 2 * this.#options.electionTimeoutMs,
  ): Promise<void> {
    const { node, shards, isReady } = this.#options
    if (node.leader(shard) === target) return
    const { voters } = node.status(shard).configuration
    if (!voters.includes(target)) {
      throw invalidRequest(`toNodeId is ${target}; the voters of shard ${shard} are ${voters}`)
    }
    const endsMs = clock.monotonicMs() + timeoutMs
    const isInTime = (): boolean => clock.monotonicMs() < endsMs && !this.#isClosed
    const notTakenOver = (why: string): MetastoreError => {
      const message = `node ${target} has not taken over shard ${shard} within ${timeoutMs} ms`
      return new MetastoreError('UNAVAILABLE', `${message}: ${why}`)
    }
    // A leader that still replays its log would refuse all writes.
    while (!(await isReady(target, shard))) {
      if (!isInTime()) throw notTakenOver('it is not ready to lead')
      await sleep(READY_LOOK_MS)
    }
    const handle = shards[shard]
    const { tenure } = handle
    tenure?.beginHandOver()
    try {
      while (!handle.isIdle && isInTime()) await sleep(1)
      if (handle.isIdle) node.transferLeadership(shard, target)
      while (node.isLeader(shard) && isInTime()) await sleep(2)
    } finally {
      tenure?.endHandOver()
    }
    while (node.leader(shard) !== target && isInTime()) await sleep(2)
    if (node.leader(shard) !== target) throw notTakenOver('it was not elected')
  }

  /**
   * Before this node closes: hands over all shards that it leads, so that no caller waits for an
   * election. Takes no longer than an election timeout.
   */
  async leave(): Promise<void> {
    const led = this.#options.shards.filter(({ isLeading }) => isLeading)
    await Promise.all(led.map(shard => this.#leaveShard(shard)))
  }

  async #leaveShard(shard: LocalShard): Promise<void> {
    const { nodeId, node, isReachable, electionTimeoutMs } = this.#options
    const { number } = shard
    const endsMs = clock.monotonicMs() + electionTimeoutMs
    // A voter that is well may look inactive for a moment: a leader forgets once per election
    // timeout which voters are active, until they answer its next heartbeat.
    while (shard.isLeading && clock.monotonicMs() < endsMs) {
      const { voters } = node.status(number).configuration
      const others = voters.filter(voter => voter !== nodeId && isReachable(voter))
      if (others.length === 0) return
      const canLead = await Promise.all(others.map(voter => this.#canLead(number, voter)))
      const target = others.find((_, i) => canLead[i])
      if (target !== undefined) {
        // If this fails, the other voters elect a leader.
        await this.handOver(number, target, Math.max(1, endsMs - clock.monotonicMs())).catch(
          () => {},
        )
        return
      }
      await sleep(LEAVE_LOOK_MS)
    }
  }
}
