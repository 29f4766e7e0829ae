/** For each API, the answer that refuses all that a request asks for with one error code. */
import { brokersOf } from '../cluster/brokers.ts'
import { APIS, type ApiName, type RequestOf, type ResponseOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import { ERROR_FIELDS } from '../protocol/schema.ts'
import { complete, type Sketch } from '../protocol/sketch.ts'
import { apiVersions } from './api-versions.ts'
import type { BrokerContext, Request } from './context.ts'
import { NOT_ASKED } from './metadata.ts'

/** A struct takes those of these fields that it has. */
interface Failure {
  readonly errorCode: number
  readonly errorMessage: string
}

type Refuse<N extends ApiName> = (
  request: RequestOf<N>,
  failure: Failure,
  version: number,
  broker: BrokerContext,
  listener: string,
) => Sketch<ResponseOf<N>>

interface NamedPartitions {
  readonly name: string
  readonly partitions: readonly { readonly partitionIndex: number }[]
}

const NO_NODE = { nodeId: -1, port: -1 }

const REFUSALS: { readonly [N in ApiName]: Refuse<N> } = {
  Produce: ({ topicData }, failure) => ({
    responses: topicData.map(({ name, partitionData }) => ({
      name,
      partitionResponses: partitionData.map(({ index }) => ({ index, baseOffset: -1, ...failure })),
    })),
  }),
  // Clients take an error of the whole answer for one of their fetch session.
  Fetch: ({ topics }, failure) => ({
    ...(failure.errorCode === ERROR.FETCH_SESSION_ID_NOT_FOUND && failure),
    responses: topics.map(({ topic, topicId, partitions }) => ({
      topic,
      topicId,
      partitions: partitions.map(({ partition }) => ({
        partitionIndex: partition,
        highWatermark: -1,
        ...failure,
      })),
    })),
  }),
  ListOffsets: ({ topics }, failure) => ({ topics: inEachPartition(topics, failure) }),
  Metadata: ({ topics }, failure, version, broker, listener) => {
    const wantsAll = topics === null || (version === 0 && topics.length === 0)
    const wanted = wantsAll ? broker.topics.all() : topics
    return {
      brokers: brokersOf(broker, listener),
      clusterId: broker.clusterId,
      controllerId: broker.topics.controller ?? broker.nodeId,
      topics: wanted.map(({ name, topicId }) => ({ name, topicId, ...failure })),
    }
  },
  OffsetCommit: ({ topics }, failure) => ({ topics: inEachPartition(topics, failure) }),
  // Only the first versions have no error code for a whole group.
  OffsetFetch: ({ topics, groups }, failure, version) => ({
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
  FindCoordinator: ({ coordinatorKeys }, failure) => ({
    ...NO_NODE,
    ...failure,
    coordinators: coordinatorKeys.map(key => ({ key, ...NO_NODE, ...failure })),
  }),
  JoinGroup: ({ memberId }, failure) => ({ memberId, generationId: -1, ...failure }),
  Heartbeat: (_, failure) => failure,
  LeaveGroup: (_, failure) => failure,
  SyncGroup: (_, failure) => failure,
  DescribeGroups: ({ groups }, failure) => ({
    groups: groups.map(groupId => ({ groupId, ...failure })),
  }),
  ListGroups: (_, failure) => failure,
  SaslHandshake: (_, failure) => failure,
  SaslAuthenticate: (_, failure) => failure,
  DescribeUserScramCredentials: ({ users }, failure) => ({
    ...failure,
    results: (users ?? []).map(() => failure),
  }),
  AlterUserScramCredentials: ({ deletions, upsertions }, failure) => {
    const users = new Set([...deletions, ...upsertions].map(({ name }) => name))
    return { results: Array.from(users, user => ({ user, ...failure })) }
  },
  ApiVersions: (_, failure) => ({ ...apiVersions(), ...failure }),
  CreateTopics: ({ topics }, failure) => ({
    topics: topics.map(({ name }) => ({ name, ...failure })),
  }),
  DeleteTopics: ({ topics, topicNames }, failure) => ({
    responses: [...topics, ...topicNames.map(name => ({ name }))].map(topic => ({
      ...topic,
      ...failure,
    })),
  }),
  DeleteRecords: ({ topics }, failure) => ({
    topics: inEachPartition(topics, { lowWatermark: -1, ...failure }),
  }),
  InitProducerId: (_, failure) => ({ producerId: -1, producerEpoch: -1, ...failure }),
  OffsetForLeaderEpoch: ({ topics }, failure) => ({
    topics: topics.map(({ topic, partitions }) => ({
      topic,
      partitions: partitions.map(({ partition }) => ({ partition, endOffset: -1, ...failure })),
    })),
  }),
  DescribeAcls: (_, failure) => failure,
  CreateAcls: ({ creations }, failure) => ({ results: creations.map(() => failure) }),
  DeleteAcls: ({ filters }, failure) => ({ filterResults: filters.map(() => failure) }),
  DescribeConfigs: ({ resources }, failure) => ({ results: inEachResource(resources, failure) }),
  AlterConfigs: ({ resources }, failure) => ({ responses: inEachResource(resources, failure) }),
  // The first versions have error codes only for directories.
  DescribeLogDirs: (_, failure, version) => ({ ...failure, results: version < 3 ? [failure] : [] }),
  CreatePartitions: ({ topics }, failure) => ({
    results: topics.map(({ name }) => ({ name, ...failure })),
  }),
  DeleteGroups: ({ groupsNames }, failure) => ({
    results: groupsNames.map(groupId => ({ groupId, ...failure })),
  }),
  IncrementalAlterConfigs: ({ resources }, failure) => ({
    responses: inEachResource(resources, failure),
  }),
  OffsetDelete: (_, failure) => failure,
  ConsumerGroupHeartbeat: (_, failure) => failure,
  ConsumerGroupDescribe: ({ groupIds }, failure) => ({
    groups: groupIds.map(groupId => ({ groupId, ...failure })),
  }),
  DescribeCluster: ({ endpointType }, failure) => ({ endpointType, controllerId: -1, ...failure }),
  DescribeProducers: ({ topics }, failure) => ({
    topics: topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map(partitionIndex => ({ partitionIndex, ...failure })),
    })),
  }),
  ElectLeaders: ({ topicPartitions }, failure) => ({
    ...failure,
    replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map(partitionId => ({ partitionId, ...failure })),
    })),
  }),
  AlterPartitionReassignments: ({ topics }, failure) => ({
    ...failure,
    responses: inEachPartition(topics, failure),
  }),
  ListPartitionReassignments: (_, failure) => failure,
  DescribeClientQuotas: (_, failure) => failure,
  DescribeTopicPartitions: ({ topics }, failure, _, broker) => ({
    topics: (topics.length > 0 ? topics : broker.topics.all()).map(({ name }) => ({
      name,
      topicAuthorizedOperations: NOT_ASKED,
      ...failure,
    })),
  }),
  AddPartitionsToTxn: ({ v3AndBelowTopics }, { errorCode: partitionErrorCode }) => ({
    resultsByTopicV3AndBelow: v3AndBelowTopics.map(({ name, partitions }) => ({
      name,
      resultsByPartition: partitions.map(partitionIndex => ({
        partitionIndex,
        partitionErrorCode,
      })),
    })),
  }),
  AddOffsetsToTxn: (_, failure) => failure,
  EndTxn: (_, failure) => failure,
  TxnOffsetCommit: ({ topics }, failure) => ({ topics: inEachPartition(topics, failure) }),
  DescribeTransactions: ({ transactionalIds }, failure) => ({
    transactionStates: transactionalIds.map(transactionalId => ({ transactionalId, ...failure })),
  }),
  ListTransactions: (_, failure) => failure,
}

/** @returns undefined: the request asks for nothing that could have the code */
export function errorAnswer(
  broker: BrokerContext,
  { name, content, client }: Request,
  failure: Failure,
): ResponseOf<ApiName> | undefined {
  const refuse = REFUSALS[name] as Refuse<ApiName>
  const sketch = refuse(content, failure, client.version, broker, client.listener)
  if (!hasCode(sketch)) return undefined
  return complete<ResponseOf<ApiName>>(APIS[name].response.fields, sketch)
}

function hasCode(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  return ERROR_FIELDS.some(name => name in value) || Object.values(value).some(hasCode)
}

function inEachPartition<T extends Failure>(
  topics: readonly NamedPartitions[],
  outcome: T,
): NamedPartitions[] {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...outcome })),
  }))
}

function inEachResource(
  resources: readonly { readonly resourceType: number; readonly resourceName: string }[],
  failure: Failure,
): Failure[] {
  return resources.map(({ resourceType, resourceName }) => ({
    resourceType,
    resourceName,
    ...failure,
  }))
}
