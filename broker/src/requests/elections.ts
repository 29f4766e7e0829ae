/** ElectLeaders. The metastore elects leaders by itself, so it only tells how things stand. */
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import type { Topic } from '../topics/registry.ts'
import { type Api, NO_STEPS } from './api.ts'
import type { BrokerContext } from './context.ts'
import { NOT_CURRENT, refreshed } from './current-topics.ts'
import { hasPartition, NO_PARTITION } from './partitions.ts'
import type { Refusal } from './refusal-log.ts'
import type { Failure } from './request.ts'

type TopicResult = ResponseOf<'ElectLeaders'>['replicaElectionResults'][number]

const NOT_NEEDED: Refusal = { errorCode: ERROR.ELECTION_NOT_NEEDED, errorMessage: null }
/** By the type of the election, preferred or unclean: the code for a partition without a leader. */
const NO_LEADER = [ERROR.PREFERRED_LEADER_NOT_AVAILABLE, ERROR.ELIGIBLE_LEADERS_NOT_AVAILABLE]
const NO_LEADER_REASON = 'the brokers elect a leader as soon as a majority of them is connected'

export const electLeaders: Api<'ElectLeaders'> = {
  rights: access => access.unless(access.cluster('ALTER')),
  refuse: (request, failure) => ({
    ...failure,
    replicaElectionResults: named(request, () => failure),
  }),
  subjects: { topic: request => request.topicPartitions },
  steps: NO_STEPS,
  async handle(broker, request) {
    const { store, topics } = broker
    const { electionType, topicPartitions } = request
    if (!(electionType in NO_LEADER)) {
      const errorCode = ERROR.INVALID_REQUEST
      const refusal = { errorCode, errorMessage: `there is no election of type ${electionType}` }
      return { throttleTimeMs: 0, errorCode, replicaElectionResults: named(request, () => refusal) }
    }
    const unknown = (await refreshed(broker)) ? NO_PARTITION : NOT_CURRENT
    const noLeader = { errorCode: NO_LEADER[electionType], errorMessage: NO_LEADER_REASON }
    const outcomeOf = (name: string, partition: number): Refusal => {
      const topic = topics.get(name)
      if (!hasPartition(topic, partition)) return unknown
      const shard = store.shardOf({ topicId: topic.topicId, partition })
      return store.leaderOf(shard) === undefined ? noLeader : NOT_NEEDED
    }
    const replicaElectionResults =
      topicPartitions === null
        ? topics.all().map(topic => leaderless(broker, topic, noLeader))
        : named(request, outcomeOf)
    return { throttleTimeMs: 0, errorCode: ERROR.NONE, replicaElectionResults }
  },
}

function named(
  { topicPartitions }: RequestOf<'ElectLeaders'>,
  outcomeOf: (name: string, partition: number) => Refusal | Failure,
): TopicResult[] {
  return (topicPartitions ?? []).map(({ topic, partitions }) => ({
    topic,
    partitionResult: partitions.map(id => ({ partitionId: id, ...outcomeOf(topic, id) })),
  }))
}

/** An election for all topics leaves out the partitions that need none. */
function leaderless({ store }: BrokerContext, topic: Topic, outcome: Refusal): TopicResult {
  const shards = store.shardsOfTopic(topic.topicId, topic.partitions)
  const partitionResult = shards.flatMap((shard, partitionId) =>
    store.leaderOf(shard) === undefined ? [{ partitionId, ...outcome }] : [],
  )
  return { topic: topic.name, partitionResult }
}
