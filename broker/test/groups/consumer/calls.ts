/** The requests that tests send to a whole broker about groups of the consumer protocol. */

import type { ResponseOf } from '../../../src/protocol/apis.ts'
import { call } from '../../cluster/calls.ts'
import { ConsumerMember, type HeartbeatFields } from './consumer-member.ts'

export function sendTo(address: string, version = 1): ConsumerMember['send'] {
  return request => call(address, 'ConsumerGroupHeartbeat', version, request)
}

/** The members `a` and `b` of a group. They have not joined yet. */
export function twoMembers(address: string, fields: HeartbeatFields): ConsumerMember[] {
  return ['a', 'b'].map(memberId => new ConsumerMember(sendTo(address), memberId, fields))
}

export async function describeGroup(
  address: string,
  groupId: string,
): Promise<ResponseOf<'ConsumerGroupDescribe'>['groups'][number]> {
  return (await call(address, 'ConsumerGroupDescribe', 1, { groupIds: [groupId] })).groups[0]
}

/** Commits offset 1 of a partition of the topic `t`. @returns the error code */
export async function commitAs(
  address: string,
  { fields: { groupId, memberId }, epoch }: Pick<ConsumerMember, 'fields' | 'epoch'>,
  partitionIndex = 0,
  version = 9,
): Promise<number> {
  const topics = [{ name: 't', partitions: [{ partitionIndex, committedOffset: 1 }] }]
  const request = { groupId, memberId, generationIdOrMemberEpoch: epoch, topics }
  return (await call(address, 'OffsetCommit', version, request)).topics[0].partitions[0].errorCode
}
