/** CreateTopics, DeleteTopics and CreatePartitions. Any broker takes them. */

import { mapConcurrent } from 'waymark/internal'
import { IN_SLICES, inTurns, mapInTurns, type Walk } from '../base/in-slices.ts'
import { Replicas } from '../cluster/replicas.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, KafkaError } from '../protocol/errors.ts'
import { NO_UUID } from '../protocol/schema.ts'
import { lazyMap } from '../protocol/sketch.ts'
import type { Topic, TopicSettings } from '../topics/registry.ts'
import { type AccessOf, type Denial, UNKNOWN_ID } from './access.ts'
import type { Api } from './api.ts'
import { describeTopicConfigs } from './configs.ts'
import type { BrokerContext } from './context.ts'
import { NOT_CURRENT, refreshed, whenShipped } from './current-topics.ts'
import { withCurrentTopics } from './in-cluster.ts'
import { refuseWrite } from './on-replica.ts'
import { attempt } from './refusal-log.ts'
import { repeatedAmong } from './repeated.ts'

// ---------------------------------------------------------------- CreateTopics

/** Topics whose configs an answer has: they are a hundred times as large as the request. */
const DESCRIBED_MAX = 10_000

type NewTopic = RequestOf<'CreateTopics'>['topics'][number]
type Assignments = readonly { readonly brokerIds: readonly number[] }[]
type CreatedTopic = ResponseOf<'CreateTopics'>['topics'][number]

export const createTopics: Api<'CreateTopics'> = {
  rights: async access => {
    const answer = await (access.mayOnCluster('CREATE')
      ? access.handle()
      : access.inParts('topics', 'topics', ({ name }) => access.topic('CREATE', name)))
    const topicConfigErrorCode = ERROR.TOPIC_AUTHORIZATION_FAILED
    const withheld = { topicConfigErrorCode, numPartitions: -1, replicationFactor: -1, configs: [] }
    const topics = await mapInTurns(answer.topics, topic => {
      const isDescribed = topic.numPartitions !== -1
      const mustHide = isDescribed && !access.may('DESCRIBE_CONFIGS', 'TOPIC', topic.name)
      return mustHide ? { ...topic, ...withheld } : topic
    })
    return { ...answer, topics }
  },
  refuse: ({ topics }, failure) => ({
    topics: lazyMap(topics, ({ name }) => ({ name, ...failure })),
  }),
  subjects: { topic: request => request.topics },
  steps: { onReplica: refuseWrite, inCluster: withCurrentTopics },
  async handle(broker, request, client) {
    const { topics, validateOnly } = request
    const repeated = await inTurns(repeatedAmong(topics, ({ name }) => name))
    const answer = async (wanted: NewTopic, i: number): Promise<CreatedTopic> => {
      const { name } = wanted
      const create = async (): Promise<Topic> => {
        repeated.check(wanted)
        const settings = await inTurns(settingsOf(broker, wanted))
        return await broker.topics.create(name, settings, validateOnly)
      }
      const [result, topic] = await broker.refusals.attempt('CreateTopics', client, name, create)
      return {
        ...{ name, ...result },
        topicId: topic?.topicId ?? NO_UUID,
        numPartitions: topic?.partitions ?? -1,
        replicationFactor: topic === undefined ? -1 : new Replicas(broker).factorOf(topic),
        configs:
          topic === undefined || i >= DESCRIBED_MAX ? [] : describeTopicConfigs(broker, topic),
      }
    }
    const answers = await mapConcurrent(repeated.distinct, IN_SLICES, answer)
    return { throttleTimeMs: 0, topics: await whenShipped(broker, answers, validateOnly) }
  },
}

/** @throws KafkaError INVALID_REQUEST, INVALID_REPLICA_ASSIGNMENT, INVALID_CONFIG */
function* settingsOf(broker: BrokerContext, wanted: NewTopic): Walk<TopicSettings> {
  const { numPartitions, replicationFactor, assignments } = wanted
  const configs = new Map<string, string>()
  for (const { name, value } of wanted.configs) {
    if (value === null) throw new KafkaError(ERROR.INVALID_CONFIG, `${name} has no value`)
    configs.set(name, value)
    yield
  }
  if (assignments.length === 0) {
    return {
      partitions: numPartitions === -1 ? broker.options.partitions : numPartitions,
      ...(replicationFactor !== -1 && { replicationFactor }),
      configs,
    }
  }
  if (numPartitions !== -1 || replicationFactor !== -1) {
    const message = 'with assignments, numPartitions and replicationFactor must be -1'
    throw new KafkaError(ERROR.INVALID_REQUEST, message)
  }
  const inOrder = new Array<number[]>(assignments.length)
  for (const { partitionIndex: index, brokerIds } of assignments) {
    if (index < 0 || index >= inOrder.length || inOrder[index] !== undefined) {
      const message = 'the assignments must have the partitions from 0 on, each once'
      throw new KafkaError(ERROR.INVALID_REPLICA_ASSIGNMENT, message)
    }
    inOrder[index] = brokerIds
    yield
  }
  const replicas = yield* checkAssignments(new Replicas(broker), assignments)
  return { partitions: inOrder.length, replicationFactor: replicas, configs, assignments: inOrder }
}

/**
 * @param shown ids that the topic has as replicas already
 * @returns the number of brokers that each partition has
 * @throws KafkaError INVALID_REPLICA_ASSIGNMENT
 */
function* checkAssignments(
  replicas: Replicas,
  assignments: Assignments,
  shown?: number[],
): Walk<number> {
  const count = assignments[0]?.brokerIds.length ?? 0
  for (const { brokerIds } of assignments) {
    yield 1 + brokerIds.length
    if (brokerIds.length === count && replicas.canAssign(brokerIds, shown)) continue
    const message = 'each partition must be assigned to the same number of different known brokers'
    throw new KafkaError(ERROR.INVALID_REPLICA_ASSIGNMENT, message)
  }
  return count
}

// ---------------------------------------------------------------- CreatePartitions

export const createPartitions: Api<'CreatePartitions'> = {
  rights: access => access.inParts('topics', 'results', ({ name }) => access.topic('ALTER', name)),
  refuse: ({ topics }, failure) => ({
    results: lazyMap(topics, ({ name }) => ({ name, ...failure })),
  }),
  subjects: { topic: request => request.topics },
  steps: { onReplica: refuseWrite, inCluster: withCurrentTopics },
  async handle(broker, request) {
    const { topics, validateOnly } = request
    const repeated = await inTurns(repeatedAmong(topics, ({ name }) => name))
    const results = await mapConcurrent(repeated.distinct, IN_SLICES, async wanted => {
      const { name, count, assignments } = wanted
      const [result] = await attempt(async () => {
        repeated.check(wanted)
        const topic = broker.topics.get(name)
        if (topic !== undefined && assignments !== null) {
          await inTurns(checkAdded(broker, topic, assignments, count))
        }
        const assigned =
          assignments === null ? undefined : await mapInTurns(assignments, one => one.brokerIds)
        await broker.topics.grow(name, count, validateOnly, assigned)
      })
      return { name, ...result }
    })
    return { throttleTimeMs: 0, results: await whenShipped(broker, results, validateOnly) }
  },
}

/** @throws KafkaError INVALID_REPLICA_ASSIGNMENT */
function* checkAdded(
  broker: BrokerContext,
  topic: Topic,
  assignments: Assignments,
  count: number,
): Walk {
  const added = count - topic.partitions
  if (added <= 0) return
  const replicas = new Replicas(broker)
  const shard = broker.store.shardOf({ topicId: topic.topicId, partition: 0 })
  yield* checkAssignments(replicas, assignments, replicas.of(topic, 0, shard))
  if (assignments.length === added) return
  const message = `there are ${assignments.length} assignments for ${added} new partitions`
  throw new KafkaError(ERROR.INVALID_REPLICA_ASSIGNMENT, message)
}

// ---------------------------------------------------------------- DeleteTopics

type DoomedTopic = RequestOf<'DeleteTopics'>['topics'][number]

/** The first version of DeleteTopics that can name a topic by its id. */
const DELETE_IDS_FROM = 6
const NO_TOPIC: Denial = {
  errorCode: ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  errorMessage: 'there is no such topic',
}

export const deleteTopics: Api<'DeleteTopics'> = {
  rights: deleteAllowed,
  refuse: (request, failure) => ({
    responses: lazyMap(namedIn(request), one => ({ ...one, ...failure })),
  }),
  subjects: { topic: request => [...namedIn(request)] },
  steps: { onReplica: refuseWrite, inCluster: null },
  async handle(broker, request, client) {
    const { topics, refusals, logger } = broker
    const repeated = await inTurns(
      repeatedAmong(namedIn(request), ({ name, topicId }) => name ?? `the id ${topicId}`),
    )
    const responses = await mapConcurrent(repeated.distinct, IN_SLICES, async item => {
      const { name, topicId } = item
      let topic: Topic | undefined
      const [result] = await refusals.attempt('DeleteTopics', client, name ?? topicId, async () => {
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
  },
}

/** A request has one of the two lists, by its version. */
function* namedIn(request: RequestOf<'DeleteTopics'>): Generator<DoomedTopic> {
  yield* request.topics
  for (const name of request.topicNames) yield { name, topicId: NO_UUID }
}

async function deleteAllowed(
  access: AccessOf<'DeleteTopics'>,
): Promise<ResponseOf<'DeleteTopics'>> {
  if (access.mayOnCluster('DELETE')) return await access.handle()
  const { topics } = access.broker
  const isCurrent = await refreshed(access.broker, access.client)
  const checkName = (name: string): Denial | undefined => {
    const hidden = access.topic('DESCRIBE', name)
    if (hidden !== undefined) return hidden
    const denial = access.topic('DELETE', name)
    return denial !== undefined && isCurrent && topics.get(name) === undefined ? NO_TOPIC : denial
  }
  if (access.client.version < DELETE_IDS_FROM) {
    return await access.inParts('topicNames', 'responses', checkName)
  }
  const answer = await access.inParts('topics', 'responses', ({ name, topicId }) => {
    // The handler refuses an item with both or neither, and looks nothing up for it.
    if ((name === null) === (topicId === NO_UUID)) return undefined
    if (name !== null) return checkName(name)
    const topic = topics.byId(topicId)
    if (topic !== undefined) return access.topic('DELETE', topic.name)
    return isCurrent ? UNKNOWN_ID : NOT_CURRENT
  })
  await mapInTurns(answer.responses, response => {
    const name = topics.byId(response.topicId)?.name
    const isRefused = response.errorCode === ERROR.TOPIC_AUTHORIZATION_FAILED
    if (isRefused && name !== undefined && access.mayDescribe('TOPIC', name)) response.name = name
  })
  return answer
}
