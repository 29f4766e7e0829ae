/** ElectLeaders. The metastore elects leaders by itself, so it only tells how things stand. */
import { shardsOfTopic } from 'waymark/internal'
import type { ResponseOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import type { Topic } from '../topics/registry.ts'
import type { BrokerContext, Handler } from './context.ts'
import { refreshed } from './current-topics.ts'
import type { Refusal } from './refusal-log.ts'

type TopicResult = ResponseOf<'ElectLeaders'>['replicaElectionResults'][number]

const NOT_NEEDED: Refusal = { errorCode: ERROR.ELECTION_NOT_NEEDED, errorMessage: null }
const UNKNOWN: Refusal = {
  errorCode: ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  errorMessage: 'there is no such partition',
}
const NOT_CURRENT: Refusal = {
  errorCode: ERROR.REQUEST_TIMED_OUT,
  errorMessage: 'the topics cannot be read now',
}
/** By the type of the election, preferred or unclean: the code for a partition without a leader. */
const NO_LEADER = [ERROR.PREFERRED_LEADER_NOT_AVAILABLE, ERROR.ELIGIBLE_LEADERS_NOT_AVAILABLE]
const NO_LEADER_REASON = 'the brokers elect a leader as soon as a majority of them is connected'

export const electLeaders: Handler<'ElectLeaders'> = async (broker, request) => {
  const { store, topics } = broker
  const { electionType, topicPartitions } = request
  const named = (outcomeOf: (name: string, partition: number) => Refusal): TopicResult[] =>
    (topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map(id => ({ partitionId: id, ...outcomeOf(topic, id) })),
    }))
  if (!(electionType in NO_LEADER)) {
    const errorCode = ERROR.INVALID_REQUEST
    const refusal = { errorCode, errorMessage: `there is no election of type ${electionType}` }
    return { throttleTimeMs: 0, errorCode, replicaElectionResults: named(() => refusal) }
  }
  const unknown = (await refreshed(broker)) ? UNKNOWN : NOT_CURRENT
  const noLeader = { errorCode: NO_LEADER[electionType], errorMessage: NO_LEADER_REASON }
  const outcomeOf = (name: string, partition: number): Refusal => {
    const topic = topics.get(name)
    if (topic === undefined || partition < 0 || partition >= topic.partitions) return unknown
    const shard = store.shardOf({ topicId: topic.topicId, partition })
    return store.leaderOf(shard) === undefined ? noLeader : NOT_NEEDED
  }
  const replicaElectionResults =
    topicPartitions === null
      ? topics.all().map(topic => leaderless(broker, topic, noLeader))
      : named(outcomeOf)
  return { throttleTimeMs: 0, errorCode: ERROR.NONE, replicaElectionResults }
}

/** An election for all topics leaves out the partitions that need none. */
function leaderless({ store }: BrokerContext, topic: Topic, outcome: Refusal): TopicResult {
  const shards = shardsOfTopic(topic.topicId, topic.partitions, store.shardCount)
  const partitionResult = shards.flatMap((shard, partitionId) =>
    store.leaderOf(shard) === undefined ? [{ partitionId, ...outcome }] : [],
  )
  return { topic: topic.name, partitionResult }
}
