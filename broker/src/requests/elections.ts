/** ElectLeaders. The metastore elects leaders by itself, so it only tells how things stand. */
import { inTurns, type Walk } from '../base/in-slices.ts'
import { APIS, type RequestOf, type ResponseOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import { completing, type LazySketch, lazyMap } from '../protocol/sketch.ts'
import { type Api, NO_STEPS } from './api.ts'
import type { BrokerContext } from './context.ts'
import { NOT_CURRENT, refreshed } from './current-topics.ts'
import { hasPartition, NO_PARTITION } from './partitions.ts'
import type { Refusal } from './refusal-log.ts'
import type { Failure } from './request.ts'

type Answer = ResponseOf<'ElectLeaders'>
type TopicResult = Answer['replicaElectionResults'][number]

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
  async handle(broker, request, client) {
    const { store, topics } = broker
    const { electionType, topicPartitions } = request
    if (!(electionType in NO_LEADER)) {
      const errorCode = ERROR.INVALID_REQUEST
      const refusal = { errorCode, errorMessage: `there is no election of type ${electionType}` }
      return await answerOf({ errorCode, replicaElectionResults: named(request, () => refusal) })
    }
    const unknown = (await refreshed(broker, client)) ? NO_PARTITION : NOT_CURRENT
    const noLeader = { errorCode: NO_LEADER[electionType], errorMessage: NO_LEADER_REASON }
    const outcomeOf = (name: string, partition: number): Refusal => {
      const topic = topics.get(name)
      if (!hasPartition(topic, partition)) return unknown
      const shard = store.shardOf({ topicId: topic.topicId, partition })
      return store.leaderOf(shard) === undefined ? noLeader : NOT_NEEDED
    }
    if (topicPartitions !== null) {
      return await answerOf({ replicaElectionResults: named(request, outcomeOf) })
    }
    const replicaElectionResults = await inTurns(leaderless(broker, noLeader))
    return { throttleTimeMs: 0, errorCode: ERROR.NONE, replicaElectionResults }
  },
}

function answerOf(sketch: LazySketch<Answer>): Answer | Promise<Answer> {
  return inTurns(completing<Answer>(APIS.ElectLeaders.response.fields, sketch))
}

function named(
  { topicPartitions }: RequestOf<'ElectLeaders'>,
  outcomeOf: (name: string, partition: number) => Refusal | Failure,
): LazySketch<TopicResult[]> {
  return lazyMap(topicPartitions ?? [], ({ topic, partitions }) => ({
    topic,
    partitionResult: lazyMap(partitions, id => ({ partitionId: id, ...outcomeOf(topic, id) })),
  }))
}

/** An election for all topics leaves out the partitions that need none. */
function* leaderless({ store, topics }: BrokerContext, outcome: Refusal): Walk<TopicResult[]> {
  const results: TopicResult[] = []
  for (const { name, topicId, partitions } of topics.all()) {
    const partitionResult = []
    for (const [partitionId, shard] of store.shardsOfTopic(topicId, partitions).entries()) {
      if (store.leaderOf(shard) === undefined) partitionResult.push({ partitionId, ...outcome })
      yield
    }
    results.push({ topic: name, partitionResult })
  }
  return results
}
