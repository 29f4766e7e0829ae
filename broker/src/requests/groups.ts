/** The requests about consumer groups: classic members, and offsets. */
import type { GroupDescription } from '../groups/any-group.ts'
import { notEmpty } from '../groups/coordinator.ts'
import type { CommittedOffset, OffsetPlace } from '../groups/groups-partition.ts'
import { inconsistent, noSuchGroup, refusedJoin } from '../groups/members.ts'
import { CONSUMER } from '../groups/rows.ts'
import { subscribedNames } from '../groups/subscribed-topics.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import type { Topic } from '../topics/registry.ts'
import { placesOf as allPlacesOf } from '../transactions/changes.ts'
import { keyOf } from '../upkeep/parts.ts'
import type { BrokerContext, Client, Handler } from './context.ts'

/** The limit of an offset's metadata, in UTF-16 code units, as Java counts. */
const METADATA_LENGTH_MAX = 4096
/** Before this version of OffsetCommit, clients do not expect GROUP_ID_NOT_FOUND. */
const NOT_FOUND_FROM = 9
/** From this version on, SyncGroup must name the group's protocol. */
const PROTOCOL_FROM = 5
/** Java up to 3.8 repeats OffsetFetch after COORDINATOR_LOAD_IN_PROGRESS, but not after these. */
const PASSING_FAILURES: ReadonlySet<ErrorCode> = new Set([
  ERROR.COORDINATOR_NOT_AVAILABLE,
  ERROR.REQUEST_TIMED_OUT,
])
const NO_BYTES = Buffer.alloc(0)
const NO_MEMBER = { memberId: null, memberEpoch: -1 }

// ---------------------------------------------------------------- members

export const joinGroup: Handler<'JoinGroup'> = async ({ groups, refusals }, request, client) => {
  let answer: ResponseOf<'JoinGroup'> | undefined
  const { errorCode } = await refusals.attempt('JoinGroup', client, request.groupId, async () => {
    answer = await groups.join(request, client)
  })
  return answer ?? refusedJoin(errorCode, request.memberId)
}

export const syncGroup: Handler<'SyncGroup'> = async ({ groups, refusals }, request, client) => {
  let answer: ResponseOf<'SyncGroup'> | undefined
  const { errorCode } = await refusals.attempt('SyncGroup', client, request.groupId, async () => {
    const isUnnamed = request.protocolType === null || request.protocolName === null
    if (isUnnamed && client.version >= PROTOCOL_FROM) throw inconsistent('none is named')
    answer = await groups.sync(request)
  })
  const none = { protocolType: null, protocolName: null, assignment: NO_BYTES }
  return answer ?? { throttleTimeMs: 0, errorCode, ...none }
}

export const heartbeat: Handler<'Heartbeat'> = async ({ groups, refusals }, request, client) => {
  const beat = (): Promise<void> => groups.heartbeat(request)
  const { errorCode } = await refusals.attempt('Heartbeat', client, request.groupId, beat)
  return { throttleTimeMs: 0, errorCode }
}

/** Before version 3 a request is about one member, whose error is that of the answer. */
export const leaveGroup: Handler<'LeaveGroup'> = async ({ groups, refusals }, request, client) => {
  const { version } = client
  const { groupId, memberId } = request
  const members = version < 3 ? [{ memberId, groupInstanceId: null }] : request.members
  let codes: ErrorCode[] = []
  const { errorCode } = await refusals.attempt('LeaveGroup', client, groupId, async () => {
    codes = await groups.leave(groupId, members)
  })
  return {
    throttleTimeMs: 0,
    errorCode: version < 3 ? errorCode || codes[0] : errorCode,
    members: codes.map((code, i) => ({ ...members[i], errorCode: code })),
  }
}

// ---------------------------------------------------------------- offsets

type NewOffset = RequestOf<'TxnOffsetCommit'>['topics'][number]['partitions'][number]
type WantedOffsets = RequestOf<'OffsetFetch'>['groups'][number]
type GroupOffsets = ResponseOf<'OffsetFetch'>['groups'][number]

export const offsetCommit: Handler<'OffsetCommit'> = async (broker, request, client) => {
  const { groups, topics, refusals } = broker
  const { groupId } = request
  /** The topics as they were when the offsets were checked; none: they could not be read. */
  let known: (Topic | undefined)[] = []
  const outcome = await refusals.attempt('OffsetCommit', client, groupId, async () => {
    // Only new topics are waited for: a LeaveGroup that was sent right behind must stay behind.
    if (request.topics.some(({ name }) => topics.get(name) === undefined)) await topics.refresh()
    known = request.topics.map(({ name }) => topics.get(name))
    const named = request.topics.flatMap(({ partitions }, i) => {
      const topic = known[i]
      return partitions.flatMap(offset =>
        hasPartition(topic, offset.partitionIndex) ? [newOffset(topic, offset)] : [],
      )
    })
    // Unknown partitions alone do not make a group.
    if (named.length > 0) await groups.commit(request, named.flat(), client.version)
  })
  const isTooNew = outcome.errorCode === ERROR.GROUP_ID_NOT_FOUND && client.version < NOT_FOUND_FROM
  const refusal = isTooNew ? ERROR.ILLEGAL_GENERATION : outcome.errorCode
  const codeOf = (topic: Topic | undefined, offset: NewOffset): ErrorCode => {
    const errorCode = checkOffset(topic, offset)
    const isUnknown = known.length > 0 && errorCode === ERROR.UNKNOWN_TOPIC_OR_PARTITION
    if (refusal !== ERROR.NONE && !isUnknown) return refusal
    if (errorCode === ERROR.OFFSET_METADATA_TOO_LARGE) {
      const errorMessage = `the metadata of an offset has at most ${METADATA_LENGTH_MAX} characters`
      refusals.add('OffsetCommit', client, { errorCode, errorMessage }, groupId)
    }
    return errorCode
  }
  return {
    throttleTimeMs: 0,
    topics: request.topics.map(({ name, partitions }, i) => ({
      name,
      partitions: partitions.map(offset => ({
        partitionIndex: offset.partitionIndex,
        errorCode: codeOf(known[i], offset),
      })),
    })),
  }
}

export function checkOffset(topic: Topic | undefined, offset: NewOffset): ErrorCode {
  if (!hasPartition(topic, offset.partitionIndex)) return ERROR.UNKNOWN_TOPIC_OR_PARTITION
  const { length } = offset.committedMetadata ?? ''
  return length > METADATA_LENGTH_MAX ? ERROR.OFFSET_METADATA_TOO_LARGE : ERROR.NONE
}

export function newOffset(topic: Topic, offset: NewOffset): CommittedOffset[] {
  if (checkOffset(topic, offset) !== ERROR.NONE) return []
  const { partitionIndex: partition, committedOffset, committedLeaderEpoch: leaderEpoch } = offset
  const metadata = offset.committedMetadata ?? ''
  return [{ topicId: topic.topicId, partition, offset: committedOffset, leaderEpoch, metadata }]
}

export function hasPartition(topic: Topic | undefined, partition: number): topic is Topic {
  return topic !== undefined && partition >= 0 && partition < topic.partitions
}

/** Before version 8 a request is about one group, and the answer has the fields of that group. */
export const offsetFetch: Handler<'OffsetFetch'> = async (broker, request, client) => {
  const { groupId, topics } = request
  const wanted = client.version < 8 ? [{ groupId, topics, ...NO_MEMBER }] : request.groups
  const groups = await Promise.all(
    wanted.map(group => fetchOffsets(broker, group, client, request.requireStable)),
  )
  return { throttleTimeMs: 0, ...groups[0], groups }
}

/** An offset is -1 if it was never committed, or must be stable while a transaction holds it. */
async function fetchOffsets(
  { groups, topics, transactions, refusals }: BrokerContext,
  { groupId, topics: wanted, memberId, memberEpoch }: WantedOffsets,
  client: Client,
  requireStable: boolean,
): Promise<GroupOffsets> {
  let offsets: CommittedOffset[] = []
  let held = new Set<string>()
  const outcome = await refusals.attempt('OffsetFetch', client, groupId, async () => {
    if (wanted?.some(({ name }) => topics.get(name) === undefined)) await topics.refresh()
    const places = wanted?.flatMap(({ name, partitionIndexes }) =>
      placesOf(topics.get(name), partitionIndexes),
    )
    const isMember = Boolean(memberId) || memberEpoch >= 0
    const member = isMember ? { memberId: memberId ?? '', memberEpoch } : undefined
    // Holds first: one write deletes a hold and stores its offsets.
    if (requireStable) held = new Set(allPlacesOf(await transactions.held(groupId)).map(keyOf))
    offsets = await groups.offsets(groupId, places, member)
    if (offsets.some(({ topicId }) => topics.byId(topicId) === undefined)) await topics.refresh()
  })
  const isPassing = PASSING_FAILURES.has(outcome.errorCode)
  const errorCode = isPassing ? ERROR.COORDINATOR_LOAD_IN_PROGRESS : outcome.errorCode
  const byTopic = new Map<string, Map<number, CommittedOffset>>()
  for (const offset of offsets) {
    // Offsets of a deleted topic count as none, also when there is a new one of that name.
    const name = topics.byId(offset.topicId)?.name
    if (name === undefined) continue
    byTopic.set(name, (byTopic.get(name) ?? new Map()).set(offset.partition, offset))
  }
  const all = [...byTopic].map(([name, found]) => ({ name, partitionIndexes: [...found.keys()] }))
  return {
    groupId,
    errorCode,
    topics: (wanted ?? all).map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map(partitionIndex => {
        const place = { topicId: topics.get(name)?.topicId ?? '', partition: partitionIndex }
        const isHeld = errorCode === ERROR.NONE && held.has(keyOf(place))
        const found = isHeld ? undefined : byTopic.get(name)?.get(partitionIndex)
        return {
          ...{ partitionIndex, committedOffset: found?.offset ?? -1 },
          ...{ committedLeaderEpoch: found?.leaderEpoch ?? -1, metadata: found?.metadata ?? '' },
          errorCode: isHeld ? ERROR.UNSTABLE_OFFSET_COMMIT : errorCode,
        }
      }),
    })),
  }
}

function placesOf(topic: Topic | undefined, partitions: readonly number[]): OffsetPlace[] {
  return partitions.flatMap(partition =>
    hasPartition(topic, partition) ? [{ topicId: topic.topicId, partition }] : [],
  )
}

export const offsetDelete: Handler<'OffsetDelete'> = async (broker, request, client) => {
  const { groups, topics, refusals } = broker
  const { groupId } = request
  let isSubscribed = (_: string): boolean => false
  const { errorCode } = await refusals.attempt('OffsetDelete', client, groupId, async () => {
    const group = await groups.describe(notEmpty(groupId))
    if (group === undefined) throw noSuchGroup()
    isSubscribed = subscriptionsOf(broker, group)
    const places = request.topics
      .filter(({ name }) => !isSubscribed(name))
      .flatMap(({ name, partitions }) =>
        placesOf(
          topics.get(name),
          partitions.map(({ partitionIndex }) => partitionIndex),
        ),
      )
    await groups.deleteOffsets(groupId, places)
  })
  const codeOfPartition = (name: string, partition: number): ErrorCode => {
    if (!hasPartition(topics.get(name), partition)) return ERROR.UNKNOWN_TOPIC_OR_PARTITION
    return isSubscribed(name) ? ERROR.GROUP_SUBSCRIBED_TO_TOPIC : ERROR.NONE
  }
  return {
    errorCode,
    throttleTimeMs: 0,
    topics: (errorCode === ERROR.NONE ? request.topics : []).map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode: codeOfPartition(name, partitionIndex),
      })),
    })),
  }
}

/**
 * Whether a member of the group consumes a topic.
 * @throws KafkaError NON_EMPTY_GROUP when the members are no consumers
 */
function subscriptionsOf(
  { topics: known }: BrokerContext,
  { row, consumers }: GroupDescription,
): (topic: string) => boolean {
  if (consumers !== undefined) {
    // Each topic that a pattern matches is in some member's target.
    const matched = consumers.flatMap(({ target }) =>
      target.map(one => known.byId(one.topicId)?.name),
    )
    const names = new Set([...matched, ...consumers.flatMap(({ topicNames }) => topicNames)])
    return topic => names.has(topic)
  }
  if (row.members.length === 0) return () => false
  if (row.protocolType !== CONSUMER) {
    throw new KafkaError(ERROR.NON_EMPTY_GROUP, 'the group has members')
  }
  const names = subscribedNames(row)
  return topic => names?.has(topic) ?? true
}
