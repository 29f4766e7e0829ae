/** What a node knows of the members when it starts, and the order of its shards that follows. */
import { SOLO_NODE_ID } from '../../codec/files/node-file.ts'
import type { Logger } from '../base/logger.ts'
import type { DataDir } from '../bootstrap/data-dir.ts'
import { MemberBook } from '../cluster/member-book.ts'
import { Racks } from '../cluster/racks.ts'
import { standbyLog } from '../cluster/standby.ts'
import { addressText } from '../net/options.ts'
import type { CheckedOptions } from '../options/options.ts'
import { shardsByRole } from '../replication/placement.ts'

export interface Membership {
  readonly book: MemberBook
  readonly racks: Racks
  /** See ShardThreadsOptions.shardOrder. */
  readonly shardOrder: readonly number[]
}

/** @throws CORRUPTION for a members.json that cannot be understood */
export async function openMembership(
  { cluster, logger }: CheckedOptions,
  { path: dataDir, room }: DataDir,
  shards: number,
): Promise<Membership> {
  const nodeId = cluster?.nodeId ?? SOLO_NODE_ID
  const book = await MemberBook.open(dataDir, cluster?.members ?? [], room)
  book.onChange = standbyLog(nodeId, shards, logger)
  book.onChange(book.list.members)
  warnOfFallbacks(book, logger)
  const racks = await Racks.open({ nodeId, rack: cluster?.rack, dataDir, logger })
  // A node that is about to be added is not in the list yet.
  const ids = new Set([nodeId, ...book.list.members.map(member => member.nodeId)])
  const shardOrder = shardsByRole(nodeId, shards, {
    nodeIds: [...ids].sort((a, b) => a - b),
    replicationFactor: cluster?.replicationFactor ?? 1,
    rackOf: member => racks.of(member),
  })
  return { book, racks, shardOrder }
}

function warnOfFallbacks({ fallbacks, list }: MemberBook, logger: Logger): void {
  for (const member of list.members) {
    const { nodeId } = member
    const fallback = fallbacks.find(other => other.nodeId === nodeId)
    if (fallback === undefined) continue
    const [stored, configured] = [addressText(member), addressText(fallback)]
    logger.warn(
      { member: nodeId, stored, configured },
      'cluster.members has another address for a member than the cluster has stored, so both are ' +
        `tried. If the member has moved, run: waymark members add ${nodeId} ${configured}. ` +
        'Otherwise correct the config',
    )
  }
}
