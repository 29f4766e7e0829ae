/** OffsetCommit, OffsetFetch and OffsetDelete: the offsets of consumer groups. */
import { clock } from 'waymark/internal'
import { waitUntil } from '../base/ending.ts'
import type { GroupDescription } from '../groups/any-group.ts'
import { notEmpty } from '../groups/coordinator.ts'
import type { CommittedOffset, OffsetPlace } from '../groups/groups-partition.ts'
import { noSuchGroup } from '../groups/members.ts'
import { CONSUMER } from '../groups/rows.ts'
import { subscribedNames } from '../groups/subscribed-topics.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import type { Topic } from '../topics/registry.ts'
import { placesOf as allPlacesOf } from '../transactions/changes.ts'
import { keyOf } from '../upkeep/parts.ts'
import type { AccessOf } from './access.ts'
import type { Api } from './api.ts'
import type { BrokerContext, Client } from './context.ts'
import { afterRefresh, offsetFetchInCluster } from './in-cluster.ts'
import { refreshIfUnknown } from './on-replica.ts'
import { hasPartition } from './partitions.ts'
import { inEachPartition } from './request.ts'

/** The limit of an offset's metadata, in UTF-16 code units, as Java counts. */
const METADATA_LENGTH_MAX = 4096
const TOO_LONG = `the metadata of an offset has at most ${METADATA_LENGTH_MAX} characters`
/** Before this version of OffsetCommit, clients do not expect GROUP_ID_NOT_FOUND. */
const NOT_FOUND_FROM = 9
/** Java up to 3.8 repeats OffsetFetch after COORDINATOR_LOAD_IN_PROGRESS, but not after these. */
const PASSING_FAILURES: ReadonlySet<ErrorCode> = new Set([
  ERROR.COORDINATOR_NOT_AVAILABLE,
  ERROR.REQUEST_TIMED_OUT,
])
/** From this version on, OffsetFetch has a list of groups instead of one. */
const GROUPS_FROM = 8
/** A broker that is not the coordinator may be cut off, so it gives its reads only this time. */
const STRAY_READ_MS = 2000

type NewOffset = RequestOf<'TxnOffsetCommit'>['topics'][number]['partitions'][number]
type WantedOffsets = RequestOf<'OffsetFetch'>['groups'][number]
type GroupOffsets = ResponseOf<'OffsetFetch'>['groups'][number]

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
    inCluster: afterRefresh(ERROR.COORDINATOR_LOAD_IN_PROGRESS),
  },
  async handle(broker, request, client) {
    const { groups, topics, refusals } = broker
    const { groupId } = request
    /** The topics as they were when the offsets were checked; none: they could not be read. */
    let known: (Topic | undefined)[] = []
    const { errorCode: code } = await refusals.attempt(
      'OffsetCommit',
      client,
      groupId,
      async () => {
        // Only new topics are waited for: a LeaveGroup that was sent right behind must stay behind.
        if (request.topics.some(({ name }) => topics.get(name) === undefined))
          await topics.refresh()
        known = request.topics.map(({ name }) => topics.get(name))
        const named = request.topics.flatMap(({ partitions }, i) => {
          const topic = known[i]
          return partitions.flatMap(offset =>
            hasPartition(topic, offset.partitionIndex) ? [newOffset(topic, offset)] : [],
          )
        })
        // Unknown partitions alone do not make a group.
        if (named.length > 0) await groups.commit(request, named.flat(), client.version)
      },
    )
    const isTooNew = code === ERROR.GROUP_ID_NOT_FOUND && client.version < NOT_FOUND_FROM
    const refusal = isTooNew ? ERROR.ILLEGAL_GENERATION : code
    const codeOf = (topic: Topic | undefined, offset: NewOffset): ErrorCode => {
      const errorCode = checkOffset(topic, offset)
      const isUnknown = known.length > 0 && errorCode === ERROR.UNKNOWN_TOPIC_OR_PARTITION
      if (refusal !== ERROR.NONE && !isUnknown) return refusal
      if (errorCode === ERROR.OFFSET_METADATA_TOO_LARGE) {
        refusals.add('OffsetCommit', client, { errorCode, errorMessage: TOO_LONG }, groupId)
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
  },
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

/** The answer has the forms of all versions: a list of groups, and the fields of the first. */
export const offsetFetch: Api<'OffsetFetch'> = {
  rights: async (access, request) => {
    const wanted = wantedOf(request, access.client)
    const groups = await Promise.all(wanted.map(group => allowedOffsets(access, group)))
    return { ...access.emptyAnswer(), ...groups[0], groups }
  },
  // Only the first versions have no error code for a whole group.
  refuse: ({ topics, groups }, failure, { version }) => ({
    ...failure,
    groups: groups.map(({ groupId }) => ({ groupId, ...failure })),
    topics: (version < 2 ? (topics ?? []) : []).map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map(partitionIndex => ({
        partitionIndex,
        committedOffset: -1,
        metadata: '',
        ...failure,
      })),
    })),
  }),
  subjects: {
    topic: topicsOf,
    group: request => [request, ...request.groups].map(({ groupId }) => groupId),
  },
  steps: { onReplica: refreshIfUnknown(topicsOf), inCluster: offsetFetchInCluster },
  async handle(broker, request, client) {
    const groups = await Promise.all(
      wantedOf(request, client).map(one =>
        fetchOffsets(broker, one, client, request.requireStable),
      ),
    )
    return { throttleTimeMs: 0, ...groups[0], groups }
  },
}

function wantedOf(request: RequestOf<'OffsetFetch'>, { version }: Client): WantedOffsets[] {
  const { groupId, topics, groups } = request
  return version < GROUPS_FROM ? [{ groupId, topics, memberId: null, memberEpoch: -1 }] : groups
}

function topicsOf(request: RequestOf<'OffsetFetch'>): NonNullable<WantedOffsets['topics']> {
  return [request, ...request.groups].flatMap(({ topics }) => topics ?? [])
}

/** The offsets of one group, as far as the client may see them. */
async function allowedOffsets(
  access: AccessOf<'OffsetFetch'>,
  wanted: WantedOffsets,
): Promise<GroupOffsets> {
  const { groupId } = wanted
  const only = (topics: WantedOffsets['topics']): Partial<RequestOf<'OffsetFetch'>> => ({
    topics,
    groups: [{ ...wanted, topics }],
  })
  const denial = access.group('DESCRIBE', groupId)
  if (denial !== undefined) {
    const { errorCode, topics } = access.refusal(denial, only(wanted.topics))
    return { groupId, errorCode, topics }
  }
  const hidden = new Set(wanted.topics?.filter(({ name }) => access.topic('DESCRIBE', name)))
  const allowed = wanted.topics?.filter(topic => !hidden.has(topic)) ?? null
  const [found] = (await access.handle(only(allowed))).groups
  const none = { committedOffset: -1, committedLeaderEpoch: -1, metadata: '' }
  const errorCode = ERROR.TOPIC_AUTHORIZATION_FAILED
  const refused = Array.from(hidden, ({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map(partitionIndex => ({ partitionIndex, ...none, errorCode })),
  }))
  const shown = found.topics.filter(({ name }) => access.mayDescribe('TOPIC', name))
  return { ...found, topics: [...shown, ...refused] }
}

/** An offset is -1 if it was never committed, or must be stable while a transaction holds it. */
async function fetchOffsets(
  broker: BrokerContext,
  asked: WantedOffsets,
  client: Client,
  requireStable: boolean,
): Promise<GroupOffsets> {
  const { groups, topics, refusals, nodeId } = broker
  const { groupId, topics: wanted } = asked
  let stored: StoredOffsets | undefined
  const outcome = await refusals.attempt('OffsetFetch', client, groupId, async () => {
    const reading = storedOffsets(broker, asked, requireStable).then(found => {
      stored = found
    })
    if (groups.coordinatorOf(groupId) === nodeId) return await reading
    await waitUntil(clock.monotonicMs() + STRAY_READ_MS, reading)
    if (stored !== undefined) return
    throw new KafkaError(ERROR.COORDINATOR_NOT_AVAILABLE, 'the offsets cannot be read now')
  })
  const read = outcome.errorCode === ERROR.NONE ? stored : undefined
  const isPassing = PASSING_FAILURES.has(outcome.errorCode)
  const errorCode = isPassing ? ERROR.COORDINATOR_LOAD_IN_PROGRESS : outcome.errorCode
  const byTopic = new Map<string, Map<number, CommittedOffset>>()
  for (const offset of read?.offsets ?? []) {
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
        const isHeld = read?.held.has(keyOf(place))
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

interface StoredOffsets {
  readonly offsets: readonly CommittedOffset[]
  /** The keys of the partitions that transactions hold. */
  readonly held: ReadonlySet<string>
}

/** @throws KafkaError */
async function storedOffsets(
  { groups, topics, transactions }: BrokerContext,
  { groupId, topics: wanted, memberId, memberEpoch }: WantedOffsets,
  requireStable: boolean,
): Promise<StoredOffsets> {
  if (wanted?.some(({ name }) => topics.get(name) === undefined)) await topics.refresh()
  const places = wanted?.flatMap(({ name, partitionIndexes }) =>
    placesOf(topics.get(name), partitionIndexes),
  )
  const isMember = Boolean(memberId) || memberEpoch >= 0
  const member = isMember ? { memberId: memberId ?? '', memberEpoch } : undefined
  // Holds first: one write deletes a hold and stores its offsets.
  const holds = requireStable ? await transactions.held(groupId) : []
  const offsets = await groups.offsets(groupId, places, member)
  if (offsets.some(({ topicId }) => topics.byId(topicId) === undefined)) await topics.refresh()
  return { offsets, held: new Set(allPlacesOf(holds).map(keyOf)) }
}

function indexesOf(partitions: readonly { partitionIndex: number }[]): number[] {
  return partitions.map(({ partitionIndex }) => partitionIndex)
}

function placesOf(topic: Topic | undefined, partitions: readonly number[]): OffsetPlace[] {
  return partitions.flatMap(partition =>
    hasPartition(topic, partition) ? [{ topicId: topic.topicId, partition }] : [],
  )
}

export const offsetDelete: Api<'OffsetDelete'> = {
  // An error of the group counts before those of its topics, so the handler is always asked.
  rights: (access, { groupId, topics }) =>
    access.unless(access.group('DELETE', groupId), async () => {
      const denied = new Set(topics.filter(({ name }) => access.topic('READ', name)))
      const answer = await access.handle({ topics: topics.filter(topic => !denied.has(topic)) })
      if (answer.errorCode !== ERROR.NONE) return answer
      const outcome = { errorCode: ERROR.TOPIC_AUTHORIZATION_FAILED }
      const refused = [...inEachPartition([...denied], outcome)].map(({ name, partitions }) => {
        return { name, partitions: [...partitions] }
      })
      return { ...answer, topics: [...refused, ...answer.topics] }
    }),
  refuse: (_, failure) => failure,
  subjects: { topic: request => request.topics, group: request => [request.groupId] },
  steps: { onReplica: null, inCluster: afterRefresh(ERROR.COORDINATOR_LOAD_IN_PROGRESS) },
  async handle(broker, request, client) {
    const { groups, topics, refusals } = broker
    const { groupId } = request
    let isSubscribed = (_: string): boolean => false
    const { errorCode } = await refusals.attempt('OffsetDelete', client, groupId, async () => {
      const group = await groups.describe(notEmpty(groupId))
      if (group === undefined) throw noSuchGroup()
      isSubscribed = subscriptionsOf(broker, group)
      const places = request.topics
        .filter(({ name }) => !isSubscribed(name))
        .flatMap(({ name, partitions }) => placesOf(topics.get(name), indexesOf(partitions)))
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
