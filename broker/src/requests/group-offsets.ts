/** OffsetCommit and OffsetDelete: the changes of the offsets of consumer groups. */
import { andThen, inTurns, mapInTurns, type Walk } from '../base/in-slices.ts'
import type { GroupDescription } from '../groups/any-group.ts'
import type { OffsetPlace } from '../groups/groups-partition.ts'
import { noSuchGroup, notEmpty } from '../groups/refusals.ts'
import { CONSUMER } from '../groups/rows.ts'
import { subscribedNames } from '../groups/subscribed-topics.ts'
import type { RequestOf } from '../protocol/apis.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import type { TopicRegistry } from '../topics/registry.ts'
import type { Api } from './api.ts'
import type { BrokerContext } from './context.ts'
import { afterRefresh, offsetCommitInCluster } from './in-cluster.ts'
import {
  type CheckedOffsets,
  checkOffset,
  checkOffsets,
  METADATA_LENGTH_MAX,
  outcomesOf,
} from './new-offsets.ts'
import { refreshIfUnknown } from './on-replica.ts'
import { hasPartition } from './partitions.ts'
import { inEachPartition } from './request.ts'

const TOO_LONG = `the metadata of an offset has at most ${METADATA_LENGTH_MAX} characters`
/** Before this version of OffsetCommit, clients do not expect GROUP_ID_NOT_FOUND. */
const NOT_FOUND_FROM = 9

export const offsetCommit: Api<'OffsetCommit'> = {
  rights: (access, { groupId }) =>
    access.unless(access.group('READ', groupId), () =>
      access.inParts('topics', 'topics', ({ name }) => access.topic('READ', name)),
    ),
  refuse: ({ topics }, failure) => ({ topics: inEachPartition(topics, failure) }),
  subjects: { topic: request => request.topics, group: request => [request.groupId] },
  steps: {
    onReplica: refreshIfUnknown(({ topics }) =>
      topics.map(({ name, partitions }) => ({ name, partitionIndexes: indexesOf(partitions) })),
    ),
    inCluster: offsetCommitInCluster,
  },
  async handle(broker, request, client) {
    const { groups, topics, refusals } = broker
    const { groupId } = request
    /** undefined: the topics could not be read. */
    let checked: CheckedOffsets | undefined
    const commit = async (): Promise<void> => {
      // Only new topics are waited for: a LeaveGroup that was sent right behind must stay behind.
      if (request.topics.some(({ name }) => topics.get(name) === undefined)) await topics.refresh()
      await andThen(inTurns(checkOffsets(topics, request.topics)), found => {
        checked = found
        // Unknown partitions alone do not make a group.
        return found.hasKnown ? groups.commit(request, found.offsets, client.version) : undefined
      })
    }
    const [{ errorCode: code }] = await refusals.attempt('OffsetCommit', client, groupId, commit)
    const isTooNew = code === ERROR.GROUP_ID_NOT_FOUND && client.version < NOT_FOUND_FROM
    const refusal = isTooNew ? ERROR.ILLEGAL_GENERATION : code
    const outcomes = outcomesOf(request.topics, (offset, i) => {
      const errorCode = checkOffset(checked?.known[i], offset)
      const isUnknown = checked !== undefined && errorCode === ERROR.UNKNOWN_TOPIC_OR_PARTITION
      if (refusal !== ERROR.NONE && !isUnknown) return refusal
      if (errorCode === ERROR.OFFSET_METADATA_TOO_LARGE) {
        refusals.add('OffsetCommit', client, { errorCode, errorMessage: TOO_LONG }, groupId)
      }
      return errorCode
    })
    return { throttleTimeMs: 0, topics: await inTurns(outcomes) }
  },
}

function indexesOf(partitions: readonly { partitionIndex: number }[]): number[] {
  return partitions.map(({ partitionIndex }) => partitionIndex)
}

/** The known partitions of each topic. */
function* placesByName(
  topics: TopicRegistry,
  named: RequestOf<'OffsetDelete'>['topics'],
): Walk<Map<string, OffsetPlace[]>> {
  const byName = new Map<string, OffsetPlace[]>()
  for (const { name, partitions } of named) {
    yield
    const topic = topics.get(name)
    if (topic === undefined) continue
    const places = byName.get(name) ?? []
    byName.set(name, places)
    for (const { partitionIndex: partition } of partitions) {
      if (hasPartition(topic, partition)) places.push({ topicId: topic.topicId, partition })
      yield
    }
  }
  return byName
}

export const offsetDelete: Api<'OffsetDelete'> = {
  // An error of the group counts before those of its topics, so the handler is always asked.
  rights: (access, { groupId, topics }) =>
    access.unless(access.group('DELETE', groupId), async () => {
      const denials = await mapInTurns(topics, ({ name }) => access.topic('READ', name))
      const answer = await access.handle({ topics: topics.filter((_, i) => !denials[i]) })
      if (answer.errorCode !== ERROR.NONE) return answer
      const denied = topics.filter((_, i) => denials[i])
      const refused = await inTurns(outcomesOf(denied, () => ERROR.TOPIC_AUTHORIZATION_FAILED))
      return { ...answer, topics: [...refused, ...answer.topics] }
    }),
  refuse: (_, failure) => failure,
  subjects: { topic: request => request.topics, group: request => [request.groupId] },
  steps: { onReplica: null, inCluster: afterRefresh(ERROR.COORDINATOR_LOAD_IN_PROGRESS) },
  async handle(broker, request, client) {
    const { groups, topics, refusals } = broker
    const { groupId } = request
    let isSubscribed = (_: string): boolean => false
    const [{ errorCode }] = await refusals.attempt('OffsetDelete', client, groupId, async () => {
      // Before the look at the group: no member may subscribe between that and the first write.
      const named = await inTurns(placesByName(topics, request.topics))
      const group = await groups.describe(notEmpty(groupId))
      if (group === undefined) throw noSuchGroup()
      isSubscribed = subscriptionsOf(broker, group)
      const places: OffsetPlace[] = []
      for (const [name, own] of named)
        if (!isSubscribed(name)) for (const one of own) places.push(one)
      await groups.deleteOffsets(groupId, places)
    })
    const answered = errorCode === ERROR.NONE ? request.topics : []
    const outcomes = outcomesOf(answered, ({ partitionIndex }, i) => {
      const { name } = answered[i]
      if (!hasPartition(topics.get(name), partitionIndex)) return ERROR.UNKNOWN_TOPIC_OR_PARTITION
      return isSubscribed(name) ? ERROR.GROUP_SUBSCRIBED_TO_TOPIC : ERROR.NONE
    })
    return { errorCode, throttleTimeMs: 0, topics: await inTurns(outcomes) }
  },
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
    const names = new Set<string | undefined>()
    for (const { target, topicNames } of consumers) {
      // Each topic that a pattern matches is in some member's target.
      for (const { topicId } of target) names.add(known.byId(topicId)?.name)
      for (const name of topicNames) names.add(name)
    }
    return topic => names.has(topic)
  }
  if (row.members.length === 0) return () => false
  if (row.protocolType !== CONSUMER) {
    throw new KafkaError(ERROR.NON_EMPTY_GROUP, 'the group has members')
  }
  const names = subscribedNames(row)
  return topic => names?.has(topic) ?? true
}
