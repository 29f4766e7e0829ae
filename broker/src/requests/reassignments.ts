/**
 * AlterPartitionReassignments and ListPartitionReassignments. A reassignment only changes which
 * replicas clients see. It moves no data and no leader, so it is complete when it is answered.
 */
import { inSlices } from '../base/in-slices.ts'
import { Replicas } from '../cluster/replicas.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import type { Topic } from '../topics/registry.ts'
import { type Api, NO_STEPS } from './api.ts'
import type { BrokerContext } from './context.ts'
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

export const alterPartitionReassignments: Api<'AlterPartitionReassignments'> = {
  rights: access => access.unless(access.cluster('ALTER')),
  refuse: ({ topics }, failure) => ({ ...failure, responses: inEachPartition(topics, failure) }),
  subjects: { topic: request => request.topics },
  steps: { onReplica: refuseWrite, inCluster: null },
  async handle(broker, { topics, allowReplicationFactorChange }, client) {
    const results = await inSlices(topics, async wanted => {
      const { name } = wanted
      let refusals: Refusal[] = []
      const result = await attempt(() =>
        broker.topics.reassign(name, topic => {
          refusals = refusalsOf(broker, topic, wanted.partitions, allowReplicationFactorChange)
          const taken = wanted.partitions.filter((_, i) => refusals[i] === DONE)
          return new Map(taken.map(one => [one.partitionIndex, one.replicas as number[]]))
        }),
      )
      return { ...result, wanted, refusals }
    })
    const responses = (await whenShipped(broker, results, false)).map(
      ({ wanted: { name, partitions }, refusals, ...result }): TopicAnswer => ({
        name,
        partitions: partitions.map(({ partitionIndex }, i) => {
          const outcome = (refusals[i] ?? DONE) === DONE ? result : refusals[i]
          const place = `${name}-${partitionIndex}`
          broker.refusals.add('AlterPartitionReassignments', client, outcome, place)
          return { partitionIndex, ...outcome }
        }),
      }),
    )
    return { throttleTimeMs: 0, allowReplicationFactorChange, ...DONE, responses }
  },
}

/** One for each wanted partition; DONE: it may be changed. */
function refusalsOf(
  broker: BrokerContext,
  topic: Topic,
  wanted: readonly WantedPartition[],
  mayChangeFactor: boolean,
): Refusal[] {
  const replicas = new Replicas(broker)
  return wanted.map(({ partitionIndex: partition, replicas: ids }) => {
    if (partition < 0 || partition >= topic.partitions) return NO_PARTITION
    if (ids === null) return NOTHING_TO_CANCEL
    const shard = broker.store.shardOf({ topicId: topic.topicId, partition })
    const shown = replicas.of(topic, partition, shard)
    if (!replicas.canAssign(ids, shown)) return WRONG_BROKERS
    return mayChangeFactor || ids.length === shown.length ? DONE : OTHER_FACTOR
  })
}

export const listPartitionReassignments: Api<'ListPartitionReassignments'> = {
  rights: access => access.unless(access.cluster('DESCRIBE')),
  refuse: (_, failure) => failure,
  subjects: { topic: request => request.topics },
  steps: NO_STEPS,
  handle: async () => ({ throttleTimeMs: 0, ...DONE, topics: [] }),
}
