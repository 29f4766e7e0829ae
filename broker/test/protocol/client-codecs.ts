/** The codecs of the clients kafkajs and @platformatic/kafka, with the broker's names of fields. */
import { createRequire } from 'node:module'
import * as platformatic from '@platformatic/kafka'
import { APIS, type ApiName, type RequestOf } from '../../src/protocol/apis.ts'
import { withSizes } from '../network/peer.ts'
import type { Fixed } from './contents.ts'

export interface ClientCodec {
  readonly api: ApiName
  readonly version: number
  /** What the client writes, whatever it is asked for. */
  readonly fixed: Fixed
  encode(request: unknown): Promise<Buffer>
  /** Gives the client's own names and types. */
  decode(response: Buffer): Promise<unknown>
}

/** The arguments of a client's encoders, made from a request. */
type ArgumentsOf = {
  [N in ApiName]?: (request: RequestOf<N>, version: number) => unknown
}

const names = Object.keys(APIS) as ApiName[]

function isOffered(api: ApiName, version: number): boolean {
  const [from, to] = APIS[api].request.versions
  return version >= from && version <= to
}

/** Changes objects within a value, from the innermost on. */
function changed(value: unknown, change: (object: Record<string, unknown>) => unknown): unknown {
  if (Array.isArray(value)) return value.map(element => changed(element, change))
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  const entries = Object.entries(value).map(([name, inner]) => [name, changed(inner, change)])
  return change(Object.fromEntries(entries))
}

/** Gives fields second names, wherever they are. */
function also(request: unknown, second: Readonly<Record<string, string>>): unknown {
  return changed(request, object => {
    const named = Object.entries(second).filter(([name]) => name in object)
    return { ...object, ...Object.fromEntries(named.map(([name, other]) => [other, object[name]])) }
  })
}

/** The fields of AddPartitionsToTxn by their plain names. */
function addedBy(request: RequestOf<'AddPartitionsToTxn'>): object {
  return {
    ...{ transactionalId: request.v3AndBelowTransactionalId, topics: request.v3AndBelowTopics },
    ...{ producerId: request.v3AndBelowProducerId, producerEpoch: request.v3AndBelowProducerEpoch },
  }
}

// ---------------------------------------------------------------- kafkajs

interface KafkajsApi {
  readonly versions: readonly string[]
  protocol(options: { version: number }): (request: unknown) => {
    request: { encode(): Promise<{ buffer: Buffer }> }
    response: { decode(bytes: Buffer): Promise<unknown> }
  }
}

const { requests }: { requests: Record<string, KafkajsApi> } = createRequire(import.meta.url)(
  'kafkajs/src/protocol/requests',
)

const PARTITION = { name: 'topic', partitionIndex: 'partition' }
const TIMEOUT = { timeoutMs: 'timeout' }
const RESOURCE = { resourceType: 'type', resourceName: 'name' }

const ACL_FILTER = {
  ...{ resourceTypeFilter: 'resourceType', resourceNameFilter: 'resourceName' },
  ...{ patternTypeFilter: 'resourcePatternType', principalFilter: 'principal', hostFilter: 'host' },
}

const KAFKAJS: ArgumentsOf = {
  // The client's tokens have their size in front.
  SaslAuthenticate: ({ authBytes }) => ({ authBytes: withSizes(Buffer.from(authBytes)) }),
  DescribeAcls: request => also(request, ACL_FILTER),
  DeleteAcls: request => also(request, ACL_FILTER),
  AlterPartitionReassignments: request =>
    also(request, { ...TIMEOUT, ...PARTITION, partitions: 'partitionAssignment' }),
  ListPartitionReassignments: request =>
    also(request, { ...TIMEOUT, name: 'topic', partitionIndexes: 'partitions' }),
  Fetch: request =>
    also(request, {
      ...{ maxWaitMs: 'maxWaitTime', partitionMaxBytes: 'maxBytes' },
      forgottenTopicsData: 'forgottenTopics',
    }),
  ListOffsets: request => also(request, PARTITION),
  Metadata: ({ topics, allowAutoTopicCreation }) => {
    return { topics: topics?.map(({ name }) => name), allowAutoTopicCreation }
  },
  OffsetCommit: request =>
    also(request, {
      ...{ ...PARTITION, generationIdOrMemberEpoch: 'groupGenerationId' },
      ...{ retentionTimeMs: 'retentionTime', committedOffset: 'offset' },
      committedMetadata: 'metadata',
      commitTimestamp: 'timestamp',
    }),
  OffsetFetch: ({ groupId, topics }) => {
    const partitionsOf = (indexes: readonly number[]): unknown =>
      indexes.map(partition => ({ partition }))
    return {
      groupId,
      topics: topics?.map(({ name, partitionIndexes }) => {
        return { topic: name, partitions: partitionsOf(partitionIndexes) }
      }),
    }
  },
  FindCoordinator: ({ key, keyType }) => ({ groupId: key, coordinatorType: keyType }),
  JoinGroup: request =>
    also(request, {
      ...{ sessionTimeoutMs: 'sessionTimeout', rebalanceTimeoutMs: 'rebalanceTimeout' },
      protocols: 'groupProtocols',
    }),
  Heartbeat: request => also(request, { generationId: 'groupGenerationId' }),
  // The client always names one member.
  LeaveGroup: ({ groupId, memberId, members: [member = { memberId }] }) => ({ groupId, ...member }),
  SyncGroup: request =>
    also(request, { assignments: 'groupAssignment', assignment: 'memberAssignment' }),
  DescribeGroups: ({ groups }) => ({ groupIds: groups }),
  ListGroups: () => undefined,
  ApiVersions: () => undefined,
  CreateTopics: request =>
    also(request, {
      ...{ ...PARTITION, ...TIMEOUT, assignments: 'replicaAssignment', brokerIds: 'replicas' },
      configs: 'configEntries',
    }),
  DeleteTopics: ({ topicNames, timeoutMs }) => ({ topics: topicNames, timeout: timeoutMs }),
  DeleteRecords: request => also(request, { ...PARTITION, ...TIMEOUT }),
  InitProducerId: request => also(request, { transactionTimeoutMs: 'transactionTimeout' }),
  DescribeConfigs: request => also(request, { ...RESOURCE, configurationKeys: 'configNames' }),
  AlterConfigs: request => also(request, { ...RESOURCE, configs: 'configEntries' }),
  CreatePartitions: ({ topics, timeoutMs, validateOnly }) => {
    const topicPartitions = topics.map(({ name, count, assignments }) => {
      return { topic: name, count, assignments: assignments?.map(({ brokerIds }) => brokerIds) }
    })
    return { topicPartitions, timeout: timeoutMs, validateOnly }
  },
  DeleteGroups: ({ groupsNames }) => groupsNames,
  AddPartitionsToTxn: request => also(addedBy(request), PARTITION),
  EndTxn: request => also(request, { committed: 'transactionResult' }),
  TxnOffsetCommit: request =>
    also(request, { ...PARTITION, committedOffset: 'offset', committedMetadata: 'metadata' }),
}

export const kafkajsCodecs: readonly ClientCodec[] = names.flatMap(api => {
  const known = requests[api === 'FindCoordinator' ? 'GroupCoordinator' : api]
  const versions = (known?.versions ?? []).map(Number).filter(version => isOffered(api, version))
  const argumentsOf = KAFKAJS[api] as ((request: unknown) => unknown) | undefined
  return versions.map((version): ClientCodec => {
    const protocol = known.protocol({ version })
    // The client takes the tagged fields of a header for a part of the message.
    const tags = Buffer.alloc(APIS[api].request.isFlexible(version) ? 1 : 0)
    return {
      ...{ api, version, fixed: {} },
      async encode(request) {
        const given = argumentsOf === undefined ? request : argumentsOf(request)
        return (await protocol(given).request.encode()).buffer.subarray(tags.length)
      },
      async decode(bytes) {
        // Some decoders are made from the request.
        const answer = await protocol({ topics: [] }).response.decode(Buffer.concat([tags, bytes]))
        if (api !== 'SaslAuthenticate') return answer
        return { ...Object(answer), authBytes: Object(answer).authBytes.subarray(4) }
      },
    }
  })
})

// ---------------------------------------------------------------- @platformatic/kafka

interface PlatformaticApi {
  readonly api: { readonly key: number; readonly version: number }
  createRequest(...given: unknown[]): { readonly buffer: Buffer }
  parseResponse(correlationId: number, key: number, version: number, reader: unknown): unknown
}

const OFFSETS: ReadonlySet<string> = new Set([
  ...['fetchOffset', 'committedOffset', 'offset', 'timestamp', 'producerId'],
])

/** The client has a BigInt for each int64. */
function withBigInts(value: unknown): unknown {
  return changed(value, object => {
    const entries = Object.entries(object)
    return Object.fromEntries(
      entries.map(([name, inner]) => [name, OFFSETS.has(name) ? BigInt(inner as number) : inner]),
    )
  })
}

const PLATFORMATIC: ArgumentsOf = {
  SaslHandshake: ({ mechanism }) => [mechanism],
  SaslAuthenticate: ({ authBytes }) => [authBytes],
  DescribeUserScramCredentials: ({ users }) => [users],
  AlterUserScramCredentials: ({ deletions, upsertions }) => [deletions, upsertions],
  DescribeAcls: filter => [also(filter, ACL_FILTER)],
  CreateAcls: ({ creations }) => [creations],
  DeleteAcls: ({ filters }) => [also(filters, ACL_FILTER)],
  AlterPartitionReassignments: ({ timeoutMs, allowReplicationFactorChange, topics }) => {
    return [timeoutMs, allowReplicationFactorChange, topics]
  },
  ListPartitionReassignments: ({ timeoutMs, topics }) => [timeoutMs, topics],
  DescribeClientQuotas: ({ components, strict }) => [components, strict],
  AlterClientQuotas: ({ entries, validateOnly }) => {
    return [entries.map(({ entity, ops }) => ({ entities: entity, ops })), validateOnly]
  },
  DescribeTopicPartitions: ({ topics, responsePartitionLimit, cursor }) => {
    return [topics, responsePartitionLimit, cursor]
  },
  DescribeProducers: ({ topics }) => [topics],
  Fetch: (request, version) => {
    const topics = request.topics.map(({ topic, topicId, partitions }) => {
      return { topicId: version < 13 ? topic : topicId, partitions }
    })
    const { maxWaitMs, minBytes, maxBytes, isolationLevel, sessionId, sessionEpoch } = request
    const session = [isolationLevel, sessionId, sessionEpoch]
    return [maxWaitMs, minBytes, maxBytes, ...session, topics, [], request.rackId]
  },
  ListOffsets: ({ replicaId, isolationLevel, topics }) => [replicaId, isolationLevel, topics],
  Metadata: ({ topics, allowAutoTopicCreation, includeTopicAuthorizedOperations }) => {
    const names = topics?.map(({ name }) => name)
    return [names, allowAutoTopicCreation, includeTopicAuthorizedOperations]
  },
  OffsetCommit: ({ groupId, generationIdOrMemberEpoch, memberId, groupInstanceId, topics }) => {
    return [groupId, generationIdOrMemberEpoch, memberId, groupInstanceId, topics]
  },
  OffsetFetch: ({ groups, requireStable }) => [groups, requireStable],
  FindCoordinator: ({ keyType, coordinatorKeys }) => [keyType, coordinatorKeys],
  JoinGroup: request => {
    const { groupId, sessionTimeoutMs, rebalanceTimeoutMs, memberId, groupInstanceId } = request
    const member = [groupId, sessionTimeoutMs, rebalanceTimeoutMs, memberId, groupInstanceId]
    return [...member, request.protocolType, request.protocols, request.reason]
  },
  Heartbeat: ({ groupId, generationId, memberId, groupInstanceId }) => {
    return [groupId, generationId, memberId, groupInstanceId]
  },
  LeaveGroup: ({ groupId, members }) => [groupId, members],
  SyncGroup: request => {
    const { groupId, generationId, memberId, groupInstanceId, protocolType } = request
    const member = [groupId, generationId, memberId, groupInstanceId]
    return [...member, protocolType, request.protocolName, request.assignments]
  },
  DescribeGroups: ({ groups, includeAuthorizedOperations }) => {
    return [groups, includeAuthorizedOperations]
  },
  ListGroups: ({ statesFilter, typesFilter }) => [statesFilter, typesFilter],
  ApiVersions: ({ clientSoftwareName, clientSoftwareVersion }) => {
    return [clientSoftwareName, clientSoftwareVersion]
  },
  CreateTopics: ({ topics, timeoutMs, validateOnly }) => [topics, timeoutMs, validateOnly],
  DeleteTopics: ({ topics, timeoutMs }) => [topics, timeoutMs],
  DeleteRecords: ({ topics, timeoutMs }) => [topics, timeoutMs],
  InitProducerId: ({ transactionalId, transactionTimeoutMs, producerId, producerEpoch }) => {
    return [transactionalId, transactionTimeoutMs, BigInt(producerId), producerEpoch]
  },
  OffsetForLeaderEpoch: ({ replicaId, topics }) => {
    return [replicaId, also(topics, { topic: 'name', partition: 'partitionIndex' })]
  },
  DescribeConfigs: ({ resources, includeSynonyms, includeDocumentation }) => {
    return [resources, includeSynonyms, includeDocumentation]
  },
  AlterConfigs: ({ resources, validateOnly }) => [resources, validateOnly],
  DescribeLogDirs: ({ topics }) => [also(topics, { topic: 'name' })],
  CreatePartitions: ({ topics, timeoutMs, validateOnly }) => [topics, timeoutMs, validateOnly],
  DeleteGroups: ({ groupsNames }) => [groupsNames],
  IncrementalAlterConfigs: ({ resources, validateOnly }) => [resources, validateOnly],
  OffsetDelete: ({ groupId, topics }) => [groupId, topics],
  AddPartitionsToTxn: request => [[addedBy(request)]],
  AddOffsetsToTxn: ({ transactionalId, producerId, producerEpoch, groupId }) => {
    return [transactionalId, BigInt(producerId), producerEpoch, groupId]
  },
  EndTxn: ({ transactionalId, producerId, producerEpoch, committed }) => {
    return [transactionalId, BigInt(producerId), producerEpoch, committed]
  },
  TxnOffsetCommit: request => {
    const { transactionalId, groupId, producerId, producerEpoch, generationId } = request
    const member = [generationId, request.memberId, request.groupInstanceId]
    return [transactionalId, groupId, BigInt(producerId), producerEpoch, ...member, request.topics]
  },
  DescribeTransactions: ({ transactionalIds }) => [transactionalIds],
  ListTransactions: ({ stateFilters, producerIdFilters, durationFilter }) => {
    return [stateFilters, producerIdFilters.map(BigInt), BigInt(durationFilter)]
  },
  ConsumerGroupHeartbeat: request => {
    const { groupId, memberId, memberEpoch, instanceId, rackId, rebalanceTimeoutMs } = request
    const member = [groupId, memberId, memberEpoch, instanceId, rackId, rebalanceTimeoutMs]
    const topics = [request.subscribedTopicNames, request.subscribedTopicRegex]
    return [...member, ...topics, request.serverAssignor, request.topicPartitions]
  },
  ConsumerGroupDescribe: ({ groupIds, includeAuthorizedOperations }) => {
    return [groupIds, includeAuthorizedOperations]
  },
  DescribeCluster: ({ includeClusterAuthorizedOperations, endpointType }) => {
    return [includeClusterAuthorizedOperations, endpointType]
  },
}

const PLATFORMATIC_FIXED: { readonly [N in ApiName]?: Fixed } = {
  Fetch: { replicaId: -1, logStartOffset: -1, forgottenTopicsData: [] },
  Metadata: {
    topicId: '00000000-0000-0000-0000-000000000000',
    includeClusterAuthorizedOperations: false,
  },
  ListGroups: { statesFilter: ['Stable'] },
}

/** The client never uses them: they write and read fields that these versions lack. */
const UNUSED: readonly string[] = ['describeConfigsV2', 'metadataV11']
/** The first writes its tagged fields twice. The second reads a list of topics as one text. */
const BROKEN: readonly string[] = [
  ...['alterUserScramCredentialsV0', 'consumerGroupDescribeV0'],
  ...UNUSED,
]

export const platformaticCodecs: readonly ClientCodec[] = Object.entries(platformatic)
  .filter(([name]) => /V\d+$/.test(name) && !BROKEN.includes(name))
  .flatMap(([, value]): ClientCodec[] => {
    const { api: call, createRequest, parseResponse } = value as unknown as PlatformaticApi
    const { key, version } = call
    const api = names.find(name => APIS[name].request.api === key)
    if (api === undefined || !isOffered(api, version)) return []
    const argumentsOf = PLATFORMATIC[api] as
      | ((request: unknown, version: number) => unknown[])
      | undefined
    return [
      {
        ...{ api, version, fixed: PLATFORMATIC_FIXED[api] ?? {} },
        async encode(request) {
          const given = argumentsOf === undefined ? request : argumentsOf(request, version)
          return createRequest(...(withBigInts(given) as unknown[])).buffer
        },
        async decode(bytes) {
          return parseResponse(0, key, version, platformatic.Reader.from(bytes))
        },
      },
    ]
  })
