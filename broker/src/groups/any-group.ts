/** A group of either protocol. A group with members has one of them; an empty one takes both. */
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { ConsumerGroup } from './consumer/consumer-group.ts'
import type { Consumer } from './consumer/member-rows.ts'
import { Group } from './group.ts'
import type { Committer } from './members.ts'
import { unknownMember } from './refusals.ts'
import type { GroupRow, OffsetPlace } from './rows.ts'

export type AnyGroup = Group | ConsumerGroup

/** A group of the consumer protocol has no classic members. @throws KafkaError */
export function classic(group: AnyGroup, { memberId }: { readonly memberId: string }): Group {
  if (group instanceof Group) return group
  throw unknownMember(memberId)
}

/** A group as requests and the status page show it. */
export interface GroupDescription {
  readonly state: AnyGroup['state']
  readonly row: GroupRow
  /** The members of a group of the consumer protocol. Those of a classic one are in its row. */
  readonly consumers?: readonly Consumer[]
}

/** undefined: there is no such group. */
export function descriptionOf(group: AnyGroup | undefined): GroupDescription | undefined {
  if (!group?.exists) return undefined
  const description = { state: group.state, row: group.row() }
  return group instanceof ConsumerGroup
    ? { ...description, consumers: group.members() }
    : description
}

/** TxnOffsetCommit has ILLEGAL_GENERATION in place of these. */
const OUTDATED: readonly ErrorCode[] = [ERROR.STALE_MEMBER_EPOCH, ERROR.GROUP_ID_NOT_FOUND]

/**
 * A transaction need not name a member, and may commit while the group rebalances.
 * @throws KafkaError UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION
 */
export function checkTransactionalCommit(
  group: AnyGroup,
  member: Committer,
  places?: readonly OffsetPlace[],
): void {
  const { generationIdOrMemberEpoch, memberId, groupInstanceId } = member
  const isNobody = generationIdOrMemberEpoch < 0 && memberId === '' && groupInstanceId === null
  if (isNobody && group.state !== 'Empty') return
  try {
    group.checkCommit(member, places)
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error
    if (OUTDATED.includes(error.code)) throw new KafkaError(ERROR.ILLEGAL_GENERATION, error.message)
    // This is the last of the checks, so the member has passed the others.
    if (error.code !== ERROR.REBALANCE_IN_PROGRESS) throw error
  }
}
