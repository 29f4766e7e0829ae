/** The rules of the APIs about groups and their offsets. */

import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { ERROR } from '../../protocol/errors.ts'
import { KEY_TYPE } from '../../protocol/messages/groups.ts'
import { OPERATION, RESOURCE } from '../../security/acls/codes.ts'
import type { Access, Denial, RuleOf } from './access.ts'

const { DELETE, DESCRIBE, READ } = OPERATION
const { GROUP, TOPIC } = RESOURCE

/** From these versions on, a request has a list of keys or groups instead of one. */
const LISTS_FROM = { FindCoordinator: 4, OffsetFetch: 8 } as const

export const findCoordinator: RuleOf<'FindCoordinator'> = (access, { key, keyType }) => {
  const check = (one: string): Denial | undefined => {
    if (keyType === KEY_TYPE.GROUP) return access.group(DESCRIBE, one)
    // The handler refuses all further types.
    return keyType === KEY_TYPE.TRANSACTION ? access.transactionalId(DESCRIBE, one) : undefined
  }
  if (access.client.version < LISTS_FROM.FindCoordinator) return access.unless(check(key))
  return access.inParts('coordinatorKeys', 'coordinators', check)
}

/** The rule of a member's requests in the classic protocol. */
export function asMember<Q extends { groupId: string }, A>(
  access: Access<Q, A>,
  { groupId }: Q,
): Promise<A> {
  return access.unless(access.group(READ, groupId))
}

// ---------------------------------------------------------------- offsets

export const offsetCommit: RuleOf<'OffsetCommit'> = (access, { groupId }) =>
  access.unless(access.group(READ, groupId), () =>
    access.inParts('topics', 'topics', ({ name }) => access.topic(READ, name)),
  )

type FetchAccess = Access<RequestOf<'OffsetFetch'>, ResponseOf<'OffsetFetch'>>
type WantedOffsets = RequestOf<'OffsetFetch'>['groups'][number]
type GroupOffsets = ResponseOf<'OffsetFetch'>['groups'][number]

/** As the handler's answer, this one has both forms: a list of groups, and the fields of one. */
export const offsetFetch: RuleOf<'OffsetFetch'> = async (access, request) => {
  const { groupId, topics } = request
  const hasList = access.client.version >= LISTS_FROM.OffsetFetch
  const wanted = hasList ? request.groups : [{ groupId, topics, memberId: null, memberEpoch: -1 }]
  const groups = await Promise.all(wanted.map(group => fetchOffsets(access, group)))
  return { ...access.emptyAnswer(), ...groups[0], groups }
}

async function fetchOffsets(access: FetchAccess, wanted: WantedOffsets): Promise<GroupOffsets> {
  const { groupId } = wanted
  const only = (topics: WantedOffsets['topics']): Partial<RequestOf<'OffsetFetch'>> => ({
    topics,
    groups: [{ ...wanted, topics }],
  })
  const denial = access.group(DESCRIBE, groupId)
  if (denial !== undefined) {
    const { errorCode, topics } = access.refusal(denial, only(wanted.topics))
    return { groupId, errorCode, topics }
  }
  const hidden = new Set(wanted.topics?.filter(({ name }) => access.topic(DESCRIBE, name)))
  const allowed = wanted.topics?.filter(topic => !hidden.has(topic)) ?? null
  const [found] = (await access.handle(only(allowed))).groups
  const none = { committedOffset: -1, committedLeaderEpoch: -1, metadata: '' }
  const errorCode = ERROR.TOPIC_AUTHORIZATION_FAILED
  const refused = Array.from(hidden, ({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map(partitionIndex => ({ partitionIndex, ...none, errorCode })),
  }))
  const shown = found.topics.filter(({ name }) => access.mayDescribe(TOPIC, name))
  return { ...found, topics: [...shown, ...refused] }
}

/** An error of the group counts before those of its topics, so the handler is always asked. */
export const offsetDelete: RuleOf<'OffsetDelete'> = (access, { groupId, topics }) =>
  access.unless(access.group(DELETE, groupId), async () => {
    const denied = new Set(topics.filter(({ name }) => access.topic(READ, name)))
    const answer = await access.handle({ topics: topics.filter(topic => !denied.has(topic)) })
    if (answer.errorCode !== ERROR.NONE) return answer
    const errorCode = ERROR.TOPIC_AUTHORIZATION_FAILED
    const refused = Array.from(denied, ({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
    }))
    return { ...answer, topics: [...refused, ...answer.topics] }
  })

// ---------------------------------------------------------------- groups

export const describeGroups: RuleOf<'DescribeGroups'> = async access => {
  const answer = await access.inParts('groups', 'groups', id => access.group(DESCRIBE, id))
  return { ...answer, groups: answer.groups.map(group => withOperations(access, group)) }
}

function withOperations<Q, A, G extends { groupId: string; authorizedOperations: number }>(
  access: Access<Q, A>,
  group: G,
): G {
  const authorizedOperations = access.operations(group.authorizedOperations, GROUP, group.groupId)
  return { ...group, authorizedOperations }
}

export const listGroups: RuleOf<'ListGroups'> = async access => {
  const answer = await access.handle()
  if (access.mayOnCluster(DESCRIBE)) return answer
  const groups = answer.groups.filter(({ groupId }) => access.mayDescribe(GROUP, groupId))
  return { ...answer, groups }
}

// ---------------------------------------------------------------- the consumer protocol

const HIDDEN_TOPICS: Denial = {
  errorCode: ERROR.TOPIC_AUTHORIZATION_FAILED,
  errorMessage: 'the group has topics that the client may not describe',
}

/** The coordinator itself leaves out the hidden topics that a pattern matches. */
export const consumerHeartbeat: RuleOf<'ConsumerGroupHeartbeat'> = (access, request) => {
  let denial = access.group(READ, request.groupId)
  for (const name of request.subscribedTopicNames ?? []) denial ??= access.topic(DESCRIBE, name)
  return access.unless(denial)
}

export const consumerDescribe: RuleOf<'ConsumerGroupDescribe'> = async access => {
  const answer = await access.inParts('groupIds', 'groups', id => access.group(DESCRIBE, id))
  const groups = answer.groups.flatMap(group => {
    const isShown = group.members
      .flatMap(({ assignment, targetAssignment }) => [assignment, targetAssignment])
      .flatMap(({ topicPartitions }) => topicPartitions)
      .every(({ topicName }) => access.mayDescribe(TOPIC, topicName))
    if (isShown) return [withOperations(access, group)]
    return access.refusal(HIDDEN_TOPICS, { groupIds: [group.groupId] }).groups
  })
  return { ...answer, groups }
}
