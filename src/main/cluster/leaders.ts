/**
 * Tells callers which node leads each shard: leaderOf() and the event 'leader' of a Metastore, and
 * the diagnostics channel 'waymark:leader'.
 *
 * Invariants
 *  1. A node names itself only while it takes writes; then reads on it see everything that was
 *     committed before its term (replica.ts).
 *  2. A listener is called once for each change, and then leaderOf() returns what it was told. The
 *     terms that it is told of never go back.
 *  3. Listeners are called when the work of Raft is done, so they may call anything. An error of a
 *     listener is logged.
 */

import { EventEmitter } from 'node:events'
import type { LeaderChange } from '../../api.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { clock, microtask } from '../../shared/clock.ts'
import { publishLeader } from '../base/channels.ts'
import { checkFunction } from '../base/checks.ts'
import type { Logger } from '../base/logger.ts'
import { show } from '../base/show.ts'
import type { Leader } from '../shard/not-leading.ts'

export type LeaderListener = (change: LeaderChange) => unknown

export class Leaders {
  readonly #clusterId: string
  readonly #known: (shard: number) => Leader
  readonly #logger: Logger
  readonly #events = new EventEmitter().setMaxListeners(0)
  /** By shard: what the listeners know. */
  readonly #told: Omit<LeaderChange, 'shard'>[]
  /** Shards that may have another leader than the listeners know. */
  readonly #changed = new Set<number>()
  /** By shard: when this node has last lost sight of its leader. */
  readonly #lostMs = new Map<number, number>()
  #hasEnded = false

  /** @param known the leader of a shard that this node knows, or NO_LEADER */
  constructor(
    clusterId: string,
    shardCount: number,
    known: (shard: number) => Leader,
    logger: Logger,
  ) {
    this.#clusterId = clusterId
    this.#told = Array.from({ length: shardCount }, () => ({ nodeId: undefined, term: 0 }))
    this.#known = known
    this.#logger = logger
  }

  /** The leader of a shard; undefined: this node knows none. */
  of(shard: number): Leader | undefined {
    const leader = this.#known(shard)
    return leader.nodeId === 0 || this.#hasEnded ? undefined : leader
  }

  /** Whether this node knows a leader of the shard, or has known one in the last milliseconds. */
  hasKnown(shard: number, withinMs: number): boolean {
    const lostMs = this.#lostMs.get(shard) ?? Number.NEGATIVE_INFINITY
    return this.of(shard) !== undefined || clock.monotonicMs() - lostMs < withinMs
  }

  /** The shard may have another leader. The listeners are told after this turn, if it has. */
  mayHaveChanged(shard: number): void {
    if (this.#changed.size === 0) microtask(() => this.#tell())
    this.#changed.add(shard)
  }

  /** This node has ended, and knows no leaders any more. The listeners are told, and removed. */
  end(): void {
    this.#hasEnded = true
    for (const shard of this.#told.keys()) this.mayHaveChanged(shard)
  }

  /** @throws INVALID_REQUEST */
  listen(how: 'on' | 'once' | 'off', event: 'leader', listener: LeaderListener): void {
    if (event !== 'leader') throw invalidRequest(`event must be 'leader', not ${show(event)}`)
    checkFunction(listener, 'listener')
    this.#events[how](event, listener)
  }

  #tell(): void {
    const changed = [...this.#changed]
    this.#changed.clear()
    for (const shard of changed) {
      const told = this.#told[shard]
      const { nodeId, term } = this.of(shard) ?? { nodeId: undefined, term: told.term }
      if (nodeId === told.nodeId && term === told.term) continue
      this.#told[shard] = { nodeId, term }
      if (nodeId === undefined) this.#lostMs.set(shard, clock.monotonicMs())
      publishLeader({ clusterId: this.#clusterId, shard, nodeId, term })
      for (const listener of this.#events.rawListeners('leader')) {
        void this.#call(listener as LeaderListener, { shard, nodeId, term })
      }
    }
    if (this.#hasEnded) this.#events.removeAllListeners()
  }

  async #call(listener: LeaderListener, change: LeaderChange): Promise<void> {
    try {
      await listener(change)
    } catch (error) {
      this.#logger.error({ err: error, ...change }, "a listener of 'leader' has failed")
    }
  }
}
