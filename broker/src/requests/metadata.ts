/** Metadata and DescribeCluster: the brokers, and who leads which partition. */
import { inSlices } from '../base/in-slices.ts'
import { TURNS } from '../base/turns.ts'
import { type BrokerAddress, brokersOf } from '../cluster/brokers.ts'
import { Replicas } from '../cluster/replicas.ts'
import type { ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode, KafkaError } from '../protocol/errors.ts'
import { NO_UUID } from '../protocol/schema.ts'
import { checkName, type Topic } from '../topics/registry.ts'
import { type Api, NO_STEPS } from './api.ts'
import type { BrokerContext } from './context.ts'
import { NOT_CURRENT, refreshed } from './current-topics.ts'
import { metadataAllowed, type TopicAnswer, type WantedTopic, wantedOf } from './metadata-rights.ts'
import { completeAnswer, NOT_ASKED } from './request.ts'

/** One bit for each of Kafka's operations. With ACLs, those that the client lacks are cleared. */
export const TOPIC_OPERATIONS = 0b1101_1111_1000
const CLUSTER_OPERATIONS = 0b1_1111_1010_0000

const ENDPOINT = { BROKERS: 1, CONTROLLERS: 2 } as const

/** Failures to create a topic that pass. It "exists" while another broker is deleting it. */
const PASSING_FAILURES: ReadonlySet<ErrorCode> = new Set([
  ERROR.REQUEST_TIMED_OUT,
  ERROR.TOPIC_ALREADY_EXISTS,
])

/** Clients fail when the controller is not among the brokers. While none is known, ask this one. */
function controllerOf({ topics, nodeId }: BrokerContext, brokers: BrokerAddress[]): number {
  return brokers.find(broker => broker.nodeId === topics.controller)?.nodeId ?? nodeId
}

// ---------------------------------------------------------------- Metadata

/** The memory of a partition in an answer that is being built. */
export const PARTITION_BYTES = 200

/** An answer with more is built in a step of its own: many requests may share a refresh. */
const AT_ONCE_PARTITIONS = 256

type PartitionAnswer = TopicAnswer['partitions'][number]

export const metadata: Api<'Metadata'> = {
  rights: metadataAllowed,
  refuse: (request, failure, client, broker) => ({
    brokers: brokersOf(broker, client.listener),
    clusterId: broker.clusterId,
    controllerId: broker.topics.controller ?? broker.nodeId,
    topics: (wantedOf(request, client) ?? broker.topics.all()).map(({ name, topicId }) => {
      return { name, topicId, ...failure }
    }),
  }),
  subjects: { topic: request => request.topics },
  steps: NO_STEPS,
  async handle(broker, request, client) {
    const { topics } = broker
    const wanted = wantedOf(request, client)
    // All requests that share a refresh build their answers at once, so these count beforehand.
    const known = wanted?.map(({ name }) => topics.get(name ?? '')) ?? topics.all()
    const count = known.reduce((sum, topic) => sum + (topic?.partitions ?? 1), 0)
    client.room?.keepAnswer(Math.max(client.room.answerBytes, count * PARTITION_BYTES))
    const isCurrent = await refreshed(broker)
    if (count > AT_ONCE_PARTITIONS) await TURNS.later()
    const brokers = brokersOf(broker, client.listener)
    const view = viewOf(broker, brokers)
    const topicAuthorizedOperations = request.includeTopicAuthorizedOperations
      ? TOPIC_OPERATIONS
      : NOT_ASKED
    const describe = (topic: Topic): TopicAnswer => {
      const { name, topicId } = topic
      const partitions = partitionsOf(broker, topic, view)
      const none = { errorCode: ERROR.NONE, isInternal: false, topicAuthorizedOperations }
      return { ...none, name, topicId, partitions }
    }

    const answerFor = async (topic: WantedTopic): Promise<TopicAnswer> => {
      try {
        return describe(await find(broker, topic, request.allowAutoTopicCreation, isCurrent))
      } catch (error) {
        if (!(error instanceof KafkaError)) throw error
        const refusal = { errorCode: error.code, errorMessage: error.message }
        broker.refusals.add('Metadata', client, refusal, topic.name ?? topic.topicId)
        // Rights go by names, so an unknown id has none.
        const operations = topic.name === null ? NOT_ASKED : topicAuthorizedOperations
        const nothing = { isInternal: false, partitions: [], topicAuthorizedOperations: operations }
        return { errorCode: error.code, ...topic, ...nothing }
      }
    }
    const answers =
      wanted === null ? topics.all().map(describe) : await inSlices(distinct(wanted), answerFor)
    return {
      throttleTimeMs: 0,
      brokers,
      clusterId: broker.clusterId,
      controllerId: controllerOf(broker, brokers),
      topics: answers,
      clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
        ? CLUSTER_OPERATIONS
        : NOT_ASKED,
    }
  },
}

/** Each topic once. An id counts before the name: Java's clients send an empty name with it. */
function* distinct(wanted: readonly WantedTopic[]): Generator<WantedTopic> {
  const seen = new Set<string>()
  for (const item of wanted) {
    const topic = item.topicId === NO_UUID ? item : { ...item, name: null }
    const key = topic.name ?? `id ${topic.topicId}`
    if (!seen.has(key)) yield topic
    seen.add(key)
  }
}

/**
 * @param isCurrent the copy of the registry has all that was there when the request came
 * @throws KafkaError when there is no such topic, and none can be created
 */
async function find(
  { topics, options }: BrokerContext,
  { name, topicId }: WantedTopic,
  mayCreate: boolean,
  isCurrent: boolean,
): Promise<Topic> {
  const known = name === null ? topics.byId(topicId) : topics.get(name)
  if (known !== undefined) return known
  if (name !== null) checkName(name)
  if (!isCurrent) throw new KafkaError(ERROR.LEADER_NOT_AVAILABLE, NOT_CURRENT.errorMessage)
  if (name === null) throw new KafkaError(ERROR.UNKNOWN_TOPIC_ID, `there is no topic ${topicId}`)
  if (!mayCreate || !options.autoCreateTopics) {
    throw new KafkaError(ERROR.UNKNOWN_TOPIC_OR_PARTITION, `there is no topic ${name}`)
  }
  try {
    const { partitions } = options
    return await topics.create(name, { partitions, configs: new Map() })
  } catch (error) {
    // Another request was faster.
    const created = topics.get(name)
    if (created !== undefined) return created
    // In Metadata, some clients ask again only after LEADER_NOT_AVAILABLE.
    const isPassing = error instanceof KafkaError && PASSING_FAILURES.has(error.code)
    throw isPassing ? new KafkaError(ERROR.LEADER_NOT_AVAILABLE, error.message) : error
  }
}

/** The brokers, as all topics of one answer show them. */
interface BrokersView {
  readonly replicas: Replicas
  /** The ids of the brokers that the answer has. */
  readonly listed: readonly number[]
  /** The listed brokers that are up. A broker without a majority lists unreachable ones too. */
  readonly online: readonly number[]
}

export function viewOf(broker: BrokerContext, brokers: readonly BrokerAddress[]): BrokersView {
  const listed = brokers.map(({ nodeId }) => nodeId)
  const connected = broker.store.members().filter(({ isConnected }) => isConnected)
  const online = connected.map(({ nodeId }) => nodeId).filter(id => listed.includes(id))
  return { replicas: new Replicas(broker), listed, online }
}

/** The partitions of a topic from `from` on, without `to`. */
export function partitionsOf(
  broker: BrokerContext,
  topic: Topic,
  { replicas, listed, online }: BrokersView,
  from = 0,
  to: number = topic.partitions,
): PartitionAnswer[] {
  const { store } = broker
  const hasEpochs = showsEpochs(broker, topic)
  const describe = (shard: number, partitionIndex: number): PartitionAnswer => {
    const leader = store.leaderOf(shard)
    const isKnown = leader !== undefined && listed.includes(leader.nodeId)
    const replicaNodes = replicas.of(topic, partitionIndex, shard)
    const isrNodes = replicaNodes.filter(id => online.includes(id))
    // Tools rely on Kafka's rule that the leader is in the ISR. Ours need not be a replica.
    const isOnline = isKnown && online.includes(leader.nodeId)
    if (isOnline && !isrNodes.includes(leader.nodeId)) isrNodes.push(leader.nodeId)
    return {
      errorCode: isKnown ? ERROR.NONE : ERROR.LEADER_NOT_AVAILABLE,
      partitionIndex,
      leaderId: isKnown ? leader.nodeId : -1,
      leaderEpoch: isKnown && hasEpochs ? leader.term : -1,
      replicaNodes,
      isrNodes,
      offlineReplicas: replicaNodes.filter(id => !online.includes(id)),
    }
  }
  const shards = store.shardsOfTopic(topic.topicId, to - from, from)
  // Without an assignment, the partitions of a shard differ only in their numbers.
  const byShard: PartitionAnswer[] = []
  return shards.map((shard, i) => {
    if (topic.assignments?.[from + i]?.length) return describe(shard, from + i)
    byShard[shard] ??= describe(shard, from + i)
    return { ...byShard[shard], partitionIndex: from + i }
  })
}

/**
 * A read replica has no leader epochs. A topic that was just created again shows none either: its
 * shards may have lower terms than those of the earlier topic, and librdkafka would ignore their
 * leaders for good. An epoch of -1 makes it forget the earlier ones.
 */
export function showsEpochs(
  { source, leadership, topics }: BrokerContext,
  { name }: Topic,
): boolean {
  return source === undefined && (leadership.isAlone || !topics.wasJustDeleted(name))
}

// ---------------------------------------------------------------- DescribeCluster

export const describeCluster: Api<'DescribeCluster'> = {
  rights: async access => {
    const answer = await access.handle()
    const clusterAuthorizedOperations = access.clusterOperations(answer.clusterAuthorizedOperations)
    return { ...answer, clusterAuthorizedOperations }
  },
  refuse: ({ endpointType }, failure) => ({ endpointType, controllerId: -1, ...failure }),
  subjects: {},
  steps: NO_STEPS,
  async handle(broker, request, client) {
    const { endpointType } = request
    if (endpointType !== ENDPOINT.BROKERS) return refusedEndpoint(endpointType)
    const brokers = brokersOf(broker, client.listener)
    return {
      throttleTimeMs: 0,
      errorCode: ERROR.NONE,
      errorMessage: null,
      endpointType,
      clusterId: broker.clusterId,
      controllerId: controllerOf(broker, brokers),
      brokers: brokers.map(({ nodeId: brokerId, ...address }) => ({ brokerId, ...address })),
      clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
        ? CLUSTER_OPERATIONS
        : NOT_ASKED,
    }
  },
}

function refusedEndpoint(type: number): ResponseOf<'DescribeCluster'> {
  const isKnown = type === ENDPOINT.CONTROLLERS
  return completeAnswer('DescribeCluster', {
    errorCode: isKnown ? ERROR.MISMATCHED_ENDPOINT_TYPE : ERROR.UNSUPPORTED_ENDPOINT_TYPE,
    errorMessage: `this is an endpoint of brokers, not one of type ${type}`,
    endpointType: ENDPOINT.BROKERS,
    controllerId: -1,
    clusterAuthorizedOperations: NOT_ASKED,
  })
}
