/** OffsetFetch: the committed offsets of consumer groups. */

import { clock, mapConcurrent, networkLimitMs, waitUntil } from 'waymark/internal'
import { IN_SLICES, inTurns, mapInTurns, mapping, type Walk } from '../base/in-slices.ts'
import { ByPartition } from '../groups/by-partition.ts'
import type { CommittedOffset, OffsetPlace } from '../groups/groups-partition.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { lazyMap } from '../protocol/sketch.ts'
import type { TopicRegistry } from '../topics/registry.ts'
import type { TopicPartitions } from '../transactions/rows.ts'
import type { AccessOf } from './access.ts'
import type { Api } from './api.ts'
import type { BrokerContext, Client } from './context.ts'
import { offsetFetchInCluster } from './in-cluster.ts'
import { refreshIfUnknown } from './on-replica.ts'
import { hasPartition } from './partitions.ts'

/** Java up to 3.8 repeats OffsetFetch after COORDINATOR_LOAD_IN_PROGRESS, but not after these. */
const PASSING_FAILURES: ReadonlySet<ErrorCode> = new Set([
  ERROR.COORDINATOR_NOT_AVAILABLE,
  ERROR.REQUEST_TIMED_OUT,
])
/** From this version on, OffsetFetch has a list of groups instead of one. */
const GROUPS_FROM = 8
/** A broker that is not the coordinator may be cut off, so it gives its reads only this time. */
const STRAY_READ_MS = 2000

type WantedOffsets = RequestOf<'OffsetFetch'>['groups'][number]
type WantedTopics = NonNullable<WantedOffsets['topics']>
type GroupOffsets = ResponseOf<'OffsetFetch'>['groups'][number]

/** The answer has the forms of all versions: a list of groups, and the fields of the first. */
export const offsetFetch: Api<'OffsetFetch'> = {
  rights: async (access, request) => {
    const wanted = wantedOf(request, access.client)
    const groups = await mapConcurrent(wanted, IN_SLICES, group => allowedOffsets(access, group))
    return { ...access.emptyAnswer(), ...groups[0], groups }
  },
  // Only the first versions have no error code for a whole group.
  refuse: ({ topics, groups }, failure, { version }) => ({
    ...failure,
    groups: lazyMap(groups, ({ groupId }) => ({ groupId, ...failure })),
    topics: lazyMap(version < 2 ? (topics ?? []) : [], ({ name, partitionIndexes }) => ({
      name,
      partitions: lazyMap(partitionIndexes, partitionIndex => ({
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
    const groups = await mapConcurrent(wantedOf(request, client), IN_SLICES, one =>
      fetchOffsets(broker, one, client, request.requireStable),
    )
    return { throttleTimeMs: 0, ...groups[0], groups }
  },
}

function wantedOf(request: RequestOf<'OffsetFetch'>, { version }: Client): WantedOffsets[] {
  const { groupId, topics, groups } = request
  return version < GROUPS_FROM ? [{ groupId, topics, memberId: null, memberEpoch: -1 }] : groups
}

function topicsOf(request: RequestOf<'OffsetFetch'>): WantedTopics {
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
    const { errorCode, topics } = await inTurns(access.refusing(denial, only(wanted.topics)))
    return { groupId, errorCode, topics }
  }
  const [allowed, hidden]: WantedTopics[] = [[], []]
  await mapInTurns(wanted.topics ?? [], topic =>
    (access.topic('DESCRIBE', topic.name) ? hidden : allowed).push(topic),
  )
  const [found] = (await access.handle(only(wanted.topics && allowed))).groups
  const refused = await inTurns(
    answersOf(access.broker.topics, hidden, undefined, ERROR.TOPIC_AUTHORIZATION_FAILED),
  )
  const isShown = await mapInTurns(found.topics, ({ name }) => access.mayDescribe('TOPIC', name))
  return { ...found, topics: found.topics.filter((_, i) => isShown[i]).concat(refused) }
}

async function fetchOffsets(
  broker: BrokerContext,
  asked: WantedOffsets,
  client: Client,
  requireStable: boolean,
): Promise<GroupOffsets> {
  const { groups, topics, refusals, nodeId } = broker
  const { groupId, topics: wanted } = asked
  const [outcome, read] = await refusals.attempt('OffsetFetch', client, groupId, async () => {
    const reading = storedOffsets(broker, asked, requireStable)
    if (groups.coordinatorOf(groupId) === nodeId) return await reading
    const deadline = clock.monotonicMs() + networkLimitMs(STRAY_READ_MS, broker.store)
    if (await waitUntil(deadline, reading)) return await reading
    throw new KafkaError(ERROR.COORDINATOR_NOT_AVAILABLE, 'the offsets cannot be read now')
  })
  const isPassing = PASSING_FAILURES.has(outcome.errorCode)
  const errorCode = isPassing ? ERROR.COORDINATOR_LOAD_IN_PROGRESS : outcome.errorCode
  return { groupId, errorCode, topics: await inTurns(answersOf(topics, wanted, read, errorCode)) }
}

/**
 * An offset is -1 if it was never committed, or must be stable while a transaction holds it. Those
 * of a deleted topic count as none, also when there is a new one of that name.
 * @param wanted null: all that have an offset
 */
function* answersOf(
  topics: TopicRegistry,
  wanted: WantedTopics | null,
  stored: StoredOffsets | undefined,
  errorCode: ErrorCode,
): Walk<GroupOffsets['topics']> {
  const answers: GroupOffsets['topics'] = []
  for (const { name, partitionIndexes } of wanted ?? storedTopics(topics, stored)) {
    const topicId = topics.get(name)?.topicId ?? ''
    const offsets = stored?.offsets.topics.get(topicId)
    const held = stored?.held.topics.get(topicId)
    const partitions = yield* mapping(partitionIndexes, partitionIndex => {
      const isHeld = held?.has(partitionIndex)
      const found = isHeld ? undefined : offsets?.get(partitionIndex)
      return {
        partitionIndex,
        committedOffset: found?.offset ?? -1,
        committedLeaderEpoch: found?.leaderEpoch ?? -1,
        metadata: found?.metadata ?? '',
        errorCode: isHeld ? ERROR.UNSTABLE_OFFSET_COMMIT : errorCode,
      }
    })
    answers.push({ name, partitions })
    yield
  }
  return answers
}

function* storedTopics(
  topics: TopicRegistry,
  stored: StoredOffsets | undefined,
): Generator<{ name: string; partitionIndexes: Iterable<number> }> {
  for (const [topicId, offsets] of stored?.offsets.topics ?? []) {
    const name = topics.byId(topicId)?.name
    if (name !== undefined) yield { name, partitionIndexes: offsets.keys() }
  }
}

interface StoredOffsets {
  readonly offsets: ByPartition<CommittedOffset>
  /** The partitions that transactions hold. */
  readonly held: ByPartition<true>
}

/** @throws KafkaError */
async function storedOffsets(
  { groups, topics, transactions }: BrokerContext,
  { groupId, topics: wanted, memberId, memberEpoch }: WantedOffsets,
  requireStable: boolean,
): Promise<StoredOffsets> {
  if (wanted?.some(({ name }) => topics.get(name) === undefined)) await topics.refresh()
  const places = wanted === null ? undefined : await inTurns(placesOf(topics, wanted))
  const isMember = Boolean(memberId) || memberEpoch >= 0
  const member = isMember ? { memberId: memberId ?? '', memberEpoch } : undefined
  const [holds = [], unheld] = requireStable
    ? await Promise.all([
        transactions.held(groupId),
        groups.unheldOffsets({ groupId, places, member }),
      ])
    : []
  // If there are holds, they are read first: one write deletes a hold and stores its offsets.
  const offsets = unheld ?? (await groups.offsets(groupId, places, member))
  const stored = await inTurns(indexed(offsets, holds))
  const topicIds = [...stored.offsets.topics.keys()]
  if (topicIds.some(topicId => topics.byId(topicId) === undefined)) await topics.refresh()
  return stored
}

function* placesOf(topics: TopicRegistry, wanted: WantedTopics): Walk<OffsetPlace[]> {
  const places: OffsetPlace[] = []
  for (const { name, partitionIndexes } of wanted) {
    const topic = topics.get(name)
    for (const partition of partitionIndexes) {
      if (hasPartition(topic, partition)) places.push({ topicId: topic.topicId, partition })
      yield
    }
    yield
  }
  return places
}

function* indexed(
  offsets: readonly CommittedOffset[],
  holds: readonly TopicPartitions[],
): Walk<StoredOffsets> {
  const stored: StoredOffsets = { offsets: new ByPartition(), held: new ByPartition() }
  for (const offset of offsets) {
    stored.offsets.set(offset, offset)
    yield
  }
  for (const { topicId, partitions } of holds) {
    for (const partition of partitions) {
      stored.held.set({ topicId, partition }, true)
      yield
    }
  }
  return stored
}
