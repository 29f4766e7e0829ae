/**
 * AlterPartitionReassignments and ListPartitionReassignments. A reassignment only changes which
 * replicas clients see. It moves no data and no leader, so it is complete when it is answered.
 */

import { mapConcurrent } from 'waymark/internal'
import { atOnce, IN_SLICES, inTurns, mapping, STEP_ITEMS, type Walk } from '../base/in-slices.ts'
import { Replicas } from '../cluster/replicas.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import type { Topic } from '../topics/registry.ts'
import { type Api, NO_STEPS } from './api.ts'
import type { BrokerContext, Client } from './context.ts'
import { whenShipped } from './current-topics.ts'
import { refuseWrite } from './on-replica.ts'
import { NO_PARTITION } from './partitions.ts'
import { attempt, DONE, type Refusal } from './refusal-log.ts'
import { inEachPartition } from './request.ts'

type Request = RequestOf<'AlterPartitionReassignments'>
type WantedTopic = Request['topics'][number]
type WantedPartition = WantedTopic['partitions'][number]
type TopicAnswer = ResponseOf<'AlterPartitionReassignments'>['responses'][number]

const NOTHING_TO_CANCEL: Refusal = {
  errorCode: ERROR.NO_REASSIGNMENT_IN_PROGRESS,
  errorMessage: 'a reassignment is complete at once, so none can be cancelled',
}
const WRONG_BROKERS: Refusal = {
  errorCode: ERROR.INVALID_REPLICA_ASSIGNMENT,
  errorMessage: 'a partition must be assigned to one or more different known brokers',
}
const OTHER_FACTOR: Refusal = {
  errorCode: ERROR.INVALID_REPLICATION_FACTOR,
  errorMessage: 'the request does not allow the number of replicas to change',
}

/** The outcome of a topic as a whole, and of those partitions that were refused by themselves. */
interface Result extends Refusal {
  readonly wanted: WantedTopic
  readonly refusals: readonly Refusal[]
}

/** A judgement of the wanted partitions, by one state of their topic. */
interface Plan {
  readonly topic: Topic
  /** One for each wanted partition; DONE: it may be changed. */
  readonly refusals: Refusal[]
  readonly lists: Map<number, number[]>
}

export const alterPartitionReassignments: Api<'AlterPartitionReassignments'> = {
  rights: access => access.unless(access.cluster('ALTER')),
  refuse: ({ topics }, failure) => ({ ...failure, responses: inEachPartition(topics, failure) }),
  subjects: { topic: request => request.topics },
  steps: { onReplica: refuseWrite, inCluster: null },
  async handle(broker, { topics, allowReplicationFactorChange }, client) {
    /** By topic: its last entry that pauses. Later entries must not overtake it. */
    const pausing = new Map<string, Promise<Result>>()
    const results = await mapConcurrent(topics, IN_SLICES, wanted => {
      const begin = (): Promise<Result> => reassign(broker, wanted, allowReplicationFactorChange)
      const result = pausing.get(wanted.name)?.then(begin) ?? begin()
      if (wanted.partitions.length >= STEP_ITEMS) pausing.set(wanted.name, result)
      return result
    })
    const shipped = await whenShipped(broker, results, false)
    const responses = await inTurns(responsesOf(broker, client, shipped))
    return { throttleTimeMs: 0, allowReplicationFactorChange, ...DONE, responses }
  },
}

/**
 * A change of the registry cannot pause. So many partitions are judged before it, and once more if
 * the change finds the topic in another state.
 */
async function reassign(
  broker: BrokerContext,
  wanted: WantedTopic,
  mayChangeFactor: boolean,
): Promise<Result> {
  const { name, partitions } = wanted
  const planOf = (topic: Topic): Walk<Plan> => planning(broker, topic, partitions, mayChangeFactor)
  const isWide = partitions.length >= STEP_ITEMS
  let topic = broker.topics.get(name)
  for (;;) {
    let plan = isWide && topic !== undefined ? await inTurns(planOf(topic)) : undefined
    let isOutdated = false
    const [outcome] = await attempt(() =>
      broker.topics.reassign(name, current => {
        topic = current
        if (!isWide) plan = atOnce(planOf(current))
        isOutdated = plan?.topic !== current
        return plan === undefined || isOutdated ? new Map() : plan.lists
      }),
    )
    if (isOutdated && outcome.errorCode === ERROR.NONE) continue
    const refusals = plan !== undefined && plan.topic === topic ? plan.refusals : []
    return { ...outcome, wanted, refusals }
  }
}

function* planning(
  broker: BrokerContext,
  topic: Topic,
  wanted: readonly WantedPartition[],
  mayChangeFactor: boolean,
): Walk<Plan> {
  const replicas = new Replicas(broker)
  const lists = new Map<number, number[]>()
  const refusals = yield* mapping(wanted, ({ partitionIndex: partition, replicas: ids }) => {
    if (partition < 0 || partition >= topic.partitions) return NO_PARTITION
    if (ids === null) return NOTHING_TO_CANCEL
    const shard = broker.store.shardOf({ topicId: topic.topicId, partition })
    const shown = replicas.of(topic, partition, shard)
    if (!replicas.canAssign(ids, shown)) return WRONG_BROKERS
    if (!mayChangeFactor && ids.length !== shown.length) return OTHER_FACTOR
    lists.set(partition, ids)
    return DONE
  })
  return { topic, refusals, lists }
}

function* responsesOf(
  broker: BrokerContext,
  client: Client,
  results: readonly Result[],
): Walk<TopicAnswer[]> {
  const responses: TopicAnswer[] = []
  for (const { wanted, refusals, ...result } of results) {
    const { name } = wanted
    const partitions = yield* mapping(wanted.partitions, ({ partitionIndex }, i) => {
      const outcome = (refusals[i] ?? DONE) === DONE ? result : refusals[i]
      broker.refusals.add(
        'AlterPartitionReassignments',
        client,
        outcome,
        `${name}-${partitionIndex}`,
      )
      return { partitionIndex, ...outcome }
    })
    responses.push({ name, partitions })
    yield
  }
  return responses
}

export const listPartitionReassignments: Api<'ListPartitionReassignments'> = {
  rights: access => access.unless(access.cluster('DESCRIBE')),
  refuse: (_, failure) => failure,
  subjects: { topic: request => request.topics },
  steps: NO_STEPS,
  handle: async () => ({ throttleTimeMs: 0, ...DONE, topics: [] }),
}
