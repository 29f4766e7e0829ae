/**
 * The steps that some APIs need in a cluster, where other brokers change topics and take shards
 * over.
 *
 * Invariants
 *  1. A topic or partition is called unknown only if the registry was read after the request came.
 *     If that read fails, the error is one that clients retry.
 *  2. A request that could take a deleted topic for a new one of its name, and so move a consumer,
 *     reads the registry first. If that fails, known topics work from the copy.
 *  3. The Produce requests of a connection reach their handler in the order in which they came.
 */

import { type BrokerAddress, brokersOf } from '../cluster/brokers.ts'
import type { ApiName, RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode } from '../protocol/errors.ts'
import { visibleTopic } from '../security/acls/authorizer.ts'
import type { Topic } from '../topics/registry.ts'
import { NOT_CURRENT, refreshed } from './current-topics.ts'
import { sendBack } from './fetch-racks.ts'
import { showsEpochs } from './metadata.ts'
import { hasPartition, TOPIC_IDS_FROM } from './partitions.ts'
import { type Answering, errorAnswer, type Request, type Step } from './request.ts'

/** The first versions whose answers can name a leader with its address. */
const LEADERS_FROM = { Produce: 10, Fetch: 16 } as const
/** Outlasts an election. */
const PRODUCE_REFRESH_MS = 5000
/** Outlasts a busy registry, whose refusal franz-go passes to its program. That waits for 10 s. */
const OFFSETS_REFRESH_MS = 7000

interface Outcome {
  errorCode: number
  errorMessage?: string | null
  currentLeader?: { leaderId: number; leaderEpoch: number } | undefined
}

type Failed = [outcome: Outcome, topic: Topic | undefined, partition: number]
type StepOf<N extends ApiName> = Step<RequestOf<N>, ResponseOf<N>>

/** By connection: the turn of its last Produce request, while that waits for the registry. */
const lines = new WeakMap<object, Promise<unknown>>()

export const produceInCluster: StepOf<'Produce'> = async (request, next) => {
  const { broker, client, content, connection } = request
  const isKnown = content.topicData.every(({ name, partitionData }) => {
    const topic = visibleTopic(broker, client, name)
    return partitionData.every(({ index }) => hasPartition(topic, index))
  })
  const before = lines.get(connection)
  let isCurrent = true
  if (!isKnown || before !== undefined) {
    const turn = Promise.all([isKnown || refreshed(broker, PRODUCE_REFRESH_MS), before])
    // The mark has no result, or an endless line would keep them all. A failure is thrown below.
    const mark = turn.then(ignore, ignore)
    lines.set(connection, mark)
    try {
      isCurrent = (await turn)[0]
    } finally {
      if (lines.get(connection) === mark) lines.delete(connection)
    }
  }
  const answer = await next()
  if (answer === undefined) return undefined
  const failed: Failed[] = []
  for (const { name, partitionResponses } of answer.responses) {
    for (const one of partitionResponses) {
      if (one.errorCode !== ERROR.NONE) failed.push([one, broker.topics.get(name), one.index])
    }
  }
  if (!isCurrent) for (const [outcome] of failed) doubt(outcome, ERROR.NOT_LEADER_OR_FOLLOWER)
  return client.version < LEADERS_FROM.Produce ? answer : withLeaders(request, answer, failed)
}

export const fetchInCluster: StepOf<'Fetch'> = async (request, next) => {
  const { broker, client, content } = request
  const topicOf = ({ topic, topicId }: { topic: string; topicId: string }): Topic | undefined =>
    client.version < TOPIC_IDS_FROM
      ? visibleTopic(broker, client, topic)
      : broker.topics.byId(topicId)
  const isKnown = content.topics.every(wanted =>
    wanted.partitions.every(({ partition }) => hasPartition(topicOf(wanted), partition)),
  )
  const isCurrent = isKnown || (await refreshed(broker))
  const answer = (await next()) as ResponseOf<'Fetch'>
  const failed: Failed[] = []
  for (const response of answer.responses) {
    for (const one of response.partitions) {
      if (one.errorCode !== ERROR.NONE) failed.push([one, topicOf(response), one.partitionIndex])
    }
  }
  if (!isCurrent) for (const [outcome] of failed) doubt(outcome, ERROR.NOT_LEADER_OR_FOLLOWER)
  if (broker.follower && content.rackId) sendBack(broker, client, request.connection, answer)
  return client.version < LEADERS_FROM.Fetch ? answer : withLeaders(request, answer, failed)
}

/** For requests whose assignments are checked against the brokers and partitions of the copy. */
export function withCurrentTopics<Q, A>(
  { broker }: Request<Q, A>,
  next: () => Answering<A>,
): Answering<A> {
  return refreshed(broker).then(next)
}

/** Reads the registry first. @param instead the error for what is unknown if that has failed */
export function afterRefresh<Q, A extends { topics: { partitions: Outcome[] }[] }>(
  instead: ErrorCode,
): Step<Q, A> {
  return async ({ broker }, next) => {
    const isCurrent = await refreshed(broker)
    const answer = (await next()) as A
    if (isCurrent) return answer
    for (const { partitions } of answer.topics) for (const one of partitions) doubt(one, instead)
    return answer
  }
}

/** The connections whose last OffsetFetch has failed here, and might work at its coordinator. */
const refusedOnce = new WeakSet<object>()

/**
 * A broker that cannot read another coordinator's offsets must send its client away, but
 * NOT_COORDINATOR stops librdkafka. franz-go looks for the coordinator after the first refusal.
 * Others do when their connection closes, which takes the place of the second.
 */
export const offsetFetchInCluster: StepOf<'OffsetFetch'> = async (request, next) => {
  const { broker, content, connection } = request
  const answer = await withKnownTopics(request, next)
  const outcomes = answer?.groups.length ? answer.groups : [{ ...answer, ...content }]
  const isStray = outcomes.some(
    ({ groupId, errorCode }) =>
      errorCode === ERROR.COORDINATOR_LOAD_IN_PROGRESS &&
      broker.groups.coordinatorOf(groupId) !== broker.nodeId,
  )
  const wasRefused = refusedOnce.delete(connection)
  if (isStray && wasRefused) return void connection.close()
  if (isStray) refusedOnce.add(connection)
  return answer
}

/** A consumer that hears of no offset begins anew, so an old copy must not be the reason. */
const withKnownTopics: StepOf<'OffsetFetch'> = async (request, next) => {
  const isCurrent = await refreshed(request.broker)
  const answer = (await next()) as ResponseOf<'OffsetFetch'>
  if (isCurrent || !lacksOffset(answer)) return answer
  if (await refreshed(request.broker, OFFSETS_REFRESH_MS)) return await next()
  return errorAnswer(request, { ...NOT_CURRENT, errorCode: ERROR.COORDINATOR_LOAD_IN_PROGRESS })
}

function lacksOffset({ groups }: ResponseOf<'OffsetFetch'>): boolean {
  return groups
    .filter(({ errorCode }) => errorCode === ERROR.NONE)
    .flatMap(({ topics }) => topics)
    .some(({ partitions }) => partitions.some(({ committedOffset }) => committedOffset < 0))
}

function ignore(): void {}

function doubt(outcome: Outcome, instead: ErrorCode): void {
  const code = outcome.errorCode
  if (code !== ERROR.UNKNOWN_TOPIC_OR_PARTITION && code !== ERROR.UNKNOWN_TOPIC_ID) return
  outcome.errorCode = instead
  outcome.errorMessage = NOT_CURRENT.errorMessage
}

/** Names the new leaders in an answer, so that its client need not ask for Metadata first. */
function withLeaders<Q, A>({ broker, client }: Request<Q, A>, answer: A, failed: Failed[]): A {
  const { store, nodeId } = broker
  const named: BrokerAddress[] = []
  let brokers: BrokerAddress[] | undefined
  for (const [outcome, topic, partition] of failed) {
    const isMoved = outcome.errorCode === ERROR.NOT_LEADER_OR_FOLLOWER
    if (!(isMoved || outcome.errorCode === ERROR.FENCED_LEADER_EPOCH)) continue
    // Clients go by the epoch of a named leader.
    if (!hasPartition(topic, partition) || !showsEpochs(broker, topic)) continue
    const leader = store.leaderOf(store.shardOf({ topicId: topic.topicId, partition }))
    // A broker that stops refuses batches before it has handed its shards over.
    if (leader === undefined || (isMoved && leader.nodeId === nodeId)) continue
    brokers ??= brokersOf(broker, client.listener)
    const address = brokers.find(other => other.nodeId === leader.nodeId)
    if (address === undefined) continue
    outcome.currentLeader = { leaderId: leader.nodeId, leaderEpoch: leader.term }
    if (!named.includes(address)) named.push(address)
  }
  return named.length === 0 ? answer : { ...answer, nodeEndpoints: named }
}
