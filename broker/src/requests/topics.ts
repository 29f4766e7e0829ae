/** CreateTopics, DeleteTopics and CreatePartitions. Any broker takes them. */
import { Replicas } from '../cluster/replicas.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { NO_UUID } from '../protocol/schema.ts'
import type { Topic, TopicSettings } from '../topics/registry.ts'
import { describeTopicConfigs } from './configs.ts'
import type { BrokerContext, Handler } from './context.ts'
import { whenShipped } from './current-topics.ts'
import { inSlices } from './in-slices.ts'
import { attempt } from './refusal-log.ts'
import { Repeated } from './repeated.ts'

// ---------------------------------------------------------------- CreateTopics

/** Topics whose configs an answer has: they are a hundred times as large as the request. */
const DESCRIBED_MAX = 10_000

type NewTopic = RequestOf<'CreateTopics'>['topics'][number]
type Assignments = readonly { readonly brokerIds: readonly number[] }[]
type CreatedTopic = ResponseOf<'CreateTopics'>['topics'][number]

export const createTopics: Handler<'CreateTopics'> = async (broker, request, client) => {
  const { topics, validateOnly } = request
  const repeated = new Repeated(topics, ({ name }) => name)
  const answers = await inSlices(repeated.distinct, async (wanted, i): Promise<CreatedTopic> => {
    const { name } = wanted
    let topic: Topic | undefined
    const result = await broker.refusals.attempt('CreateTopics', client, name, async () => {
      repeated.check(wanted)
      topic = await broker.topics.create(name, settingsOf(broker, wanted), validateOnly)
    })
    return {
      ...{ name, ...result },
      topicId: topic?.topicId ?? NO_UUID,
      numPartitions: topic?.partitions ?? -1,
      replicationFactor: topic?.replicationFactor ?? -1,
      configs: topic === undefined || i >= DESCRIBED_MAX ? [] : describeTopicConfigs(broker, topic),
    }
  })
  return { throttleTimeMs: 0, topics: await whenShipped(broker, answers, validateOnly) }
}

/** @throws KafkaError INVALID_REQUEST, INVALID_REPLICA_ASSIGNMENT, INVALID_CONFIG */
function settingsOf(broker: BrokerContext, wanted: NewTopic): TopicSettings {
  const { numPartitions, replicationFactor, assignments } = wanted
  const configs = new Map<string, string>()
  for (const { name, value } of wanted.configs) {
    if (value === null) throw new KafkaError(ERROR.INVALID_CONFIG, `${name} has no value`)
    configs.set(name, value)
  }
  if (assignments.length === 0) {
    return {
      partitions: numPartitions === -1 ? broker.options.partitions : numPartitions,
      replicationFactor: replicationFactor === -1 ? 1 : replicationFactor,
      configs,
    }
  }
  if (numPartitions !== -1 || replicationFactor !== -1) {
    const message = 'with assignments, numPartitions and replicationFactor must be -1'
    throw new KafkaError(ERROR.INVALID_REQUEST, message)
  }
  const indexes = new Set(assignments.map(({ partitionIndex }) => partitionIndex))
  if (assignments.some((_, i) => !indexes.has(i))) {
    const message = 'the assignments must have the partitions from 0 on, each once'
    throw new KafkaError(ERROR.INVALID_REPLICA_ASSIGNMENT, message)
  }
  const replicas = checkAssignments(new Replicas(broker), assignments)
  const inOrder = assignments.toSorted((a, b) => a.partitionIndex - b.partitionIndex)
  return {
    ...{ partitions: assignments.length, replicationFactor: replicas, configs },
    assignments: inOrder.map(({ brokerIds }) => brokerIds),
  }
}

/**
 * @param shown ids that the topic has as replicas already
 * @returns the number of brokers that each partition has
 * @throws KafkaError INVALID_REPLICA_ASSIGNMENT
 */
function checkAssignments(replicas: Replicas, assignments: Assignments, shown?: number[]): number {
  const count = assignments[0]?.brokerIds.length ?? 0
  for (const { brokerIds } of assignments) {
    if (brokerIds.length === count && replicas.canAssign(brokerIds, shown)) continue
    const message = 'each partition must be assigned to the same number of different known brokers'
    throw new KafkaError(ERROR.INVALID_REPLICA_ASSIGNMENT, message)
  }
  return count
}

// ---------------------------------------------------------------- CreatePartitions

export const createPartitions: Handler<'CreatePartitions'> = async (broker, request) => {
  const { topics, validateOnly } = request
  const repeated = new Repeated(topics, ({ name }) => name)
  const results = await inSlices(repeated.distinct, async wanted => {
    const { name, count, assignments } = wanted
    const result = await attempt(async () => {
      repeated.check(wanted)
      const topic = broker.topics.get(name)
      if (topic !== undefined && assignments !== null) checkAdded(broker, topic, assignments, count)
      const assigned = assignments?.map(({ brokerIds }) => brokerIds)
      await broker.topics.grow(name, count, validateOnly, assigned)
    })
    return { name, ...result }
  })
  return { throttleTimeMs: 0, results: await whenShipped(broker, results, validateOnly) }
}

/** @throws KafkaError INVALID_REPLICA_ASSIGNMENT */
function checkAdded(
  broker: BrokerContext,
  topic: Topic,
  assignments: Assignments,
  count: number,
): void {
  const added = count - topic.partitions
  if (added <= 0) return
  const replicas = new Replicas(broker)
  const shard = broker.store.shardOf({ topicId: topic.topicId, partition: 0 })
  checkAssignments(replicas, assignments, replicas.of(topic, 0, shard))
  if (assignments.length === added) return
  const message = `there are ${assignments.length} assignments for ${added} new partitions`
  throw new KafkaError(ERROR.INVALID_REPLICA_ASSIGNMENT, message)
}

// ---------------------------------------------------------------- DeleteTopics

export const deleteTopics: Handler<'DeleteTopics'> = async (broker, request, client) => {
  const { topics, logger } = broker
  const wanted =
    client.version >= 6
      ? request.topics
      : request.topicNames.map(name => ({ name, topicId: NO_UUID }))
  const repeated = new Repeated(wanted, ({ name, topicId }) => name ?? `the id ${topicId}`)
  const responses = await inSlices(repeated.distinct, async item => {
    const { name, topicId } = item
    let topic: Topic | undefined
    const result = await attempt(async () => {
      if ((name === null) === (topicId === NO_UUID)) {
        throw new KafkaError(ERROR.INVALID_REQUEST, 'a topic needs either its name or its id')
      }
      repeated.check(item)
      await topics.refresh()
      topic = name === null ? topics.byId(topicId) : topics.get(name)
      if (topic === undefined) {
        const code = name === null ? ERROR.UNKNOWN_TOPIC_ID : ERROR.UNKNOWN_TOPIC_OR_PARTITION
        throw new KafkaError(code, `there is no topic ${name ?? topicId}`)
      }
      await topics.delete(topic.topicId)
    })
    broker.refusals.add('DeleteTopics', client, result, name ?? topicId)
    const found = { name: topic?.name ?? name, topicId: topic?.topicId ?? topicId }
    return { ...found, ...result }
  })
  const answers = await whenShipped(broker, responses, false)
  try {
    // After a failure the removal would wait for the bucket once more. Upkeep does it later.
    if (answers.some(({ errorCode }) => errorCode === ERROR.NONE)) await topics.removeDeleted()
  } catch (error) {
    logger.warn({ err: error }, 'the data of deleted topics is not removed yet')
  }
  return { throttleTimeMs: 0, responses: answers }
}
