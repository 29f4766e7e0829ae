/**
 * Moves the voters of all shards into different racks. A shard's first voters do not depend on
 * racks, and members may get or change racks later. So the leader of shard 0 makes an empty change
 * of members (member-changes.ts) each time when all members have come together with racks.
 */
import type { Logger } from '../base/logger.ts'
import { Loop } from '../base/loop.ts'
import type { CheckedCluster } from '../options/cluster-options.ts'
import type { Members } from './members.ts'

export class RackPlacement {
  readonly #members: Members
  readonly #replicationFactor: number
  readonly #loop: Loop
  /** The layout that the shards were placed for. */
  #placed: string | undefined

  constructor(members: Members, cluster: CheckedCluster, logger: Logger) {
    this.#members = members
    this.#replicationFactor = cluster.replicationFactor
    this.#loop = new Loop({
      work: () => this.#place(),
      intervalMs: cluster.electionTimeoutMs,
      onFailure: err => logger.warn({ err }, 'the voters are not spread over the racks yet'),
    })
    this.#loop.start()
  }

  async #place(): Promise<void> {
    const layout = this.#layout()
    if (layout !== undefined && layout !== this.#placed) {
      const replicationFactor = this.#replicationFactor
      await this.#members.changes.make({ added: [], removed: [], replicationFactor })
    }
    this.#placed = layout
  }

  /** The members with their racks, as a text. undefined: this node has nothing to place now. */
  #layout(): string | undefined {
    const { context, lists } = this.#members
    const { nodeId: self, shards, transport, rackOf } = context
    if (!shards[0].isLeading || lists.members.length <= this.#replicationFactor) return undefined
    const ids = lists.members.map(({ nodeId }) => nodeId)
    const isThere = (id: number): boolean => id === self || transport.hasLink(id)
    if (!ids.every(id => isThere(id) && rackOf?.(id) !== undefined)) return undefined
    return JSON.stringify(ids.map(id => [id, rackOf?.(id)]))
  }

  /** A change under way ends with the node. */
  close(): void {
    void this.#loop.close()
  }
}
