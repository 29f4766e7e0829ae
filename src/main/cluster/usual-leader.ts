/**
 * Which voter should lead a shard while all are well. Members of wire version 1 choose by another
 * rule than later ones, and two members with different rules would hand a shard back and forth. So
 * all keep to the old rule while one of them is old.
 */
import type { PeerTransport } from '../net/transport.ts'
import { oldPreferredLeader, preferredLeader } from '../replication/placement.ts'
import type { KnownMembers } from './member-book.ts'

/** @param transport undefined in a cluster of one */
export function usualLeader(
  shard: number,
  voters: readonly number[],
  book: KnownMembers,
  transport: Pick<PeerTransport, 'versionOf'> | undefined,
): number | undefined {
  const members = book.list.members.map(({ nodeId }) => nodeId)
  const isOneOld = members.some(member => transport?.versionOf(member) === 1)
  return isOneOld ? oldPreferredLeader(shard, voters) : preferredLeader(shard, voters, members)
}
