/**
 * Lets the clients of a broker go that is cut off from its cluster. Their requests would wait until
 * the metastore gives up, long after other brokers have taken over.
 *
 * Invariants
 *  1. A client is let go by closing its connection, which says nothing about the fate of a write.
 *  2. Only a broker without a leader for any of its shards is isolated, and only after longer than
 *     an election takes. A slow bucket, disk or network leaves the leaders in place.
 *  3. Time is counted in checks, so a pause of this process is not taken for isolation.
 *  4. Idle connections stay, and so do requests that limit their own waits: Metadata and
 *     FindCoordinator tell a client where else to go (requests/metadata-in-isolation.ts).
 */
import type { Logger, Metastore } from 'waymark'
import { clock, networkLimitMs } from 'waymark/internal'
import { shardsOf } from '../topics/home.ts'

/** A quarter of an election timeout. */
const CHECK_MS = 250
export const LEADERLESS_CHECKS = 8
/** Outlasts the three election timeouts after which OffsetFetch responds by itself. */
export const WAITING_CHECKS = 14

interface Member {
  readonly store: Metastore
  readonly nodeId: number
  readonly logger: Logger
  readonly leadership: { isolatedSince?: number | undefined }
}

interface Clients {
  closeWaitingSince(time: number): void
}

export class IsolationWatch {
  /** The time between two calls of check(). */
  readonly intervalMs: number
  readonly #member: Member
  readonly #clients: Clients
  /** The times of the last checks, the oldest first. */
  readonly #checkedAt: number[] = []
  #leaderlessChecks = 0
  #knewLeaderAt = 0

  constructor(member: Member, clients: Clients) {
    this.intervalMs = networkLimitMs(CHECK_MS, member.store)
    this.#member = member
    this.#clients = clients
  }

  check(): void {
    const { leadership, logger } = this.#member
    const now = clock.monotonicMs()
    const longAgo = this.#checkedAt.push(now) > WAITING_CHECKS ? this.#checkedAt.shift() : undefined
    if (this.#knowsLeader()) {
      this.#leaderlessChecks = 0
      this.#knewLeaderAt = now
      leadership.isolatedSince = undefined
      return
    }
    if (++this.#leaderlessChecks <= LEADERLESS_CHECKS) return
    if (leadership.isolatedSince === undefined) {
      leadership.isolatedSince = this.#knewLeaderAt
      logger.warn({}, 'this broker reaches no leader, so it disconnects the clients that wait')
    }
    if (longAgo !== undefined) this.#clients.closeWaitingSince(longAgo)
  }

  /** Only a voter hears heartbeats. Other members keep naming the last leader that they knew. */
  #knowsLeader(): boolean {
    const { store, nodeId } = this.#member
    const all = shardsOf(store)
    const leaders = all.map(shard => store.leaderOf(shard)?.nodeId)
    if (leaders.includes(nodeId)) return true
    const own = all.filter(shard => store.preferredVotersOf(shard).includes(nodeId))
    const known = own.length > 0 ? own.map(shard => leaders[shard]) : leaders
    return store.members().some(member => member.isConnected && known.includes(member.nodeId))
  }
}
