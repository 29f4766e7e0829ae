/** What tests ask a whole broker about groups. Offsets are those of partition 0. */
import assert from 'node:assert/strict'
import type { ResponseOf } from '../../src/protocol/apis.ts'
import type { WireClient } from '../support/wire-client.ts'
import { joinRequest } from './fake-group.ts'

export async function commitOffset(
  client: WireClient,
  groupId: string,
  name: string,
  offset: number,
): Promise<void> {
  const partitions = [
    {
      partitionIndex: 0,
      committedOffset: offset,
      committedLeaderEpoch: -1,
      committedMetadata: '',
      commitTimestamp: -1,
    },
  ]
  const { topics } = await client.call('OffsetCommit', 7, {
    groupId,
    generationIdOrMemberEpoch: -1,
    memberId: '',
    groupInstanceId: null,
    retentionTimeMs: -1,
    topics: [{ name, partitions }],
  })
  assert.equal(topics[0].partitions[0].errorCode, 0)
}

export async function fetchOffset(
  client: WireClient,
  groupId: string,
  name: string,
): Promise<{ errorCode: number; offset: number }> {
  const { errorCode, topics } = await client.call('OffsetFetch', 5, {
    groupId,
    topics: [{ name, partitionIndexes: [0] }],
    groups: [],
    requireStable: false,
  })
  return { errorCode, offset: topics[0].partitions[0].committedOffset }
}

/**
 * Joins the group `g` as its only member, and gives itself the assignment.
 * @param other is assigned to a member that is not there
 */
export async function joinAlone(
  client: WireClient,
  assignment: Buffer,
  other?: Buffer,
): Promise<ResponseOf<'SyncGroup'>> {
  const { memberId, generationId } = await client.call('JoinGroup', 3, joinRequest())
  return await client.call('SyncGroup', 3, {
    groupId: 'g',
    memberId,
    generationId,
    groupInstanceId: null,
    protocolType: null,
    protocolName: null,
    assignments: [
      { memberId, assignment },
      ...(other ? [{ memberId: 'other', assignment: other }] : []),
    ],
  })
}
