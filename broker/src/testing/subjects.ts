/** The topics and groups that the requests of each API name. Faults choose requests by them. */
import type { ApiName, RequestOf } from '../protocol/apis.ts'
import { KEY_TYPE } from '../protocol/messages/groups.ts'
import { NO_UUID } from '../protocol/schema.ts'
import type { Request } from '../requests/context.ts'
import type { TopicRegistry } from '../topics/registry.ts'

const TOPIC_RESOURCE = 2

/** An id counts before the name. */
interface NamedTopic {
  readonly name: string | null
  readonly topicId?: string
}

/** A function is absent if the API never names such a thing. */
interface Subjects<R> {
  topic?(request: R): readonly NamedTopic[]
  group?(request: R): readonly string[]
}

const OF_TOPICS: Subjects<{ topics: readonly NamedTopic[] | null }> = {
  topic: ({ topics }) => topics ?? [],
}
const OF_GROUP: Subjects<{ groupId: string }> = { group: ({ groupId }) => [groupId] }
const OF_TOPIC_FIELDS: Subjects<{ topics: readonly { topic: string }[] | null }> = {
  topic: ({ topics }) => (topics ?? []).map(({ topic }) => ({ name: topic })),
}
const OF_RESOURCES: Subjects<{ resources: { resourceType: number; resourceName: string }[] }> = {
  topic: ({ resources }) =>
    resources
      .filter(({ resourceType }) => resourceType === TOPIC_RESOURCE)
      .map(({ resourceName }) => ({ name: resourceName })),
}

export const SUBJECTS: { readonly [N in ApiName]: Subjects<RequestOf<N>> } = {
  Produce: { topic: ({ topicData }) => topicData },
  Fetch: { topic: ({ topics }) => topics.map(({ topic, topicId }) => ({ name: topic, topicId })) },
  ListOffsets: OF_TOPICS,
  Metadata: OF_TOPICS,
  OffsetCommit: { ...OF_TOPICS, ...OF_GROUP },
  OffsetFetch: {
    topic: request => [request, ...request.groups].flatMap(({ topics }) => topics ?? []),
    group: request => [request, ...request.groups].map(({ groupId }) => groupId),
  },
  FindCoordinator: {
    group: ({ key, keyType, coordinatorKeys }) =>
      keyType === KEY_TYPE.GROUP ? [key, ...coordinatorKeys] : [],
  },
  JoinGroup: OF_GROUP,
  Heartbeat: OF_GROUP,
  LeaveGroup: OF_GROUP,
  SyncGroup: OF_GROUP,
  DescribeGroups: { group: ({ groups }) => groups },
  ListGroups: {},
  SaslHandshake: {},
  SaslAuthenticate: {},
  DescribeUserScramCredentials: {},
  AlterUserScramCredentials: {},
  ApiVersions: {},
  CreateTopics: OF_TOPICS,
  DeleteTopics: {
    topic: ({ topics, topicNames }) => [...topics, ...topicNames.map(name => ({ name }))],
  },
  DeleteRecords: OF_TOPICS,
  InitProducerId: {},
  OffsetForLeaderEpoch: OF_TOPIC_FIELDS,
  DescribeAcls: {},
  CreateAcls: { topic: ({ creations }) => OF_RESOURCES.topic?.({ resources: creations }) ?? [] },
  DeleteAcls: {},
  DescribeConfigs: OF_RESOURCES,
  AlterConfigs: OF_RESOURCES,
  DescribeLogDirs: OF_TOPIC_FIELDS,
  CreatePartitions: OF_TOPICS,
  DeleteGroups: { group: ({ groupsNames }) => groupsNames },
  IncrementalAlterConfigs: OF_RESOURCES,
  OffsetDelete: { ...OF_TOPICS, ...OF_GROUP },
  DescribeCluster: {},
  ConsumerGroupHeartbeat: OF_GROUP,
  ConsumerGroupDescribe: { group: ({ groupIds }) => groupIds },
  DescribeProducers: OF_TOPICS,
  ElectLeaders: {
    topic: ({ topicPartitions }) => (topicPartitions ?? []).map(({ topic }) => ({ name: topic })),
  },
  AlterPartitionReassignments: OF_TOPICS,
  ListPartitionReassignments: OF_TOPICS,
  DescribeClientQuotas: {},
  DescribeTopicPartitions: OF_TOPICS,
  AddPartitionsToTxn: { topic: ({ v3AndBelowTopics }) => v3AndBelowTopics },
  AddOffsetsToTxn: OF_GROUP,
  EndTxn: {},
  TxnOffsetCommit: { ...OF_TOPICS, ...OF_GROUP },
  DescribeTransactions: {},
  ListTransactions: {},
}

/** The properties by which faults tell requests apart. */
export interface Traits {
  readonly api: ApiName
  readonly clientId: string
  readonly topics: readonly string[]
  readonly groups: readonly string[]
}

export function traitsOf({ name: api, content, client }: Request, known: TopicRegistry): Traits {
  const subjects = SUBJECTS[api] as Subjects<unknown>
  const topics = (subjects.topic?.(content) ?? []).map(({ name, topicId = NO_UUID }) =>
    topicId === NO_UUID ? (name ?? '') : (known.byId(topicId)?.name ?? topicId),
  )
  // A field that the request's version lacks is empty.
  const groups = (subjects.group?.(content) ?? []).filter(group => group !== '')
  return { api, clientId: client.clientId, topics, groups }
}
