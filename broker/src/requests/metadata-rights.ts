/** The topics that a client may see in Metadata, and may have it create. */

import { filtering, inTurns, itemsIn, mapInTurns, type Walk } from '../base/in-slices.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { ERROR } from '../protocol/errors.ts'
import { NO_UUID } from '../protocol/schema.ts'
import type { AccessOf } from './access.ts'
import type { BrokerContext, Client } from './context.ts'
import { NOT_ASKED } from './request.ts'

export type WantedTopic = NonNullable<RequestOf<'Metadata'>['topics']>[number]
export type TopicAnswer = ResponseOf<'Metadata'>['topics'][number]

/** The handler gives these codes for a name that has no topic. */
const MISSING: ReadonlySet<number> = new Set([
  ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  ERROR.INVALID_TOPIC_EXCEPTION,
])

/** The memory of a partition in an answer that is being built. */
export const PARTITION_BYTES = 200

export function partitionCountOf({ topics }: BrokerContext): number {
  return topics.all().reduce((sum, { partitions }) => sum + partitions, 0)
}

/**
 * Runs a walk that comes before the answer's memory is counted. A pause lets further requests in,
 * so the answer counts with all partitions meanwhile.
 */
export function inCountedTurns<T>(
  broker: BrokerContext,
  { room }: Client,
  walk: Walk<T>,
): T | Promise<T> {
  const result = inTurns(walk)
  if (room === undefined || !(result instanceof Promise)) return result
  const { answerBytes } = room
  room.keepAnswer(Math.max(answerBytes, partitionCountOf(broker) * PARTITION_BYTES))
  return result.finally(() => room.keepAnswer(answerBytes))
}

/** The topics that a request asks for; null: all. */
export function wantedOf({ topics }: RequestOf<'Metadata'>, client: Client): WantedTopic[] | null {
  return client.version === 0 && topics?.length === 0 ? null : topics
}

export async function metadataAllowed(
  access: AccessOf<'Metadata'>,
  request: RequestOf<'Metadata'>,
): Promise<ResponseOf<'Metadata'>> {
  const wanted = wantedOf(request, access.client)
  const mayCreate = request.allowAutoTopicCreation && access.broker.options.autoCreateTopics
  const answer =
    wanted === null ? await describeAll(access) : await describeSome(access, wanted, mayCreate)
  await inTurns(access.maskOperations(answer.topics))
  const clusterAuthorizedOperations = access.clusterOperations(answer.clusterAuthorizedOperations)
  return { ...answer, clusterAuthorizedOperations }
}

async function describeAll(access: AccessOf<'Metadata'>): Promise<ResponseOf<'Metadata'>> {
  const answer = await access.handle()
  const topics = await inTurns(
    filtering(answer.topics, ({ name }) => access.mayDescribe('TOPIC', name ?? '')),
  )
  return { ...answer, topics }
}

async function describeSome(
  access: AccessOf<'Metadata'>,
  wanted: readonly WantedTopic[],
  mayCreate: boolean,
): Promise<ResponseOf<'Metadata'>> {
  const judging = inCountedTurns(access.broker, access.client, judge(access, wanted))
  // The handler counts its answer's memory, and must do so before the next request is let in.
  const { allowed, hidden } = judging instanceof Promise ? await judging : judging
  // Only a right on the cluster lets the handler create whatever it does not find.
  const allowAutoTopicCreation = mayCreate && access.mayOnCluster('CREATE')
  const answer = await access.handle({ topics: allowed, allowAutoTopicCreation })
  // In version 0 the handler takes an empty list for all topics.
  let topics =
    allowed.length === 0 ? [] : await mapInTurns(answer.topics, topic => shown(access, topic))
  if (mayCreate && !allowAutoTopicCreation) topics = await createMissing(access, topics)
  return { ...answer, topics: topics.concat(hidden) }
}

function* judge(
  access: AccessOf<'Metadata'>,
  wanted: readonly WantedTopic[],
): Walk<{ allowed: WantedTopic[]; hidden: TopicAnswer[] }> {
  const allowed: WantedTopic[] = []
  const hidden: TopicAnswer[] = []
  const seen = new Set<string>()
  for (const topic of wanted) {
    const name = topic.topicId === NO_UUID ? topic.name : null
    if (name === null) allowed.push(topic)
    else if (!seen.has(name)) {
      seen.add(name)
      if (access.topic('DESCRIBE', name) === undefined) allowed.push(topic)
      else hidden.push(refused(name, NO_UUID))
    }
    yield itemsIn(name ?? '')
  }
  return { allowed, hidden }
}

/** A topic that was asked for by its id is judged when the handler has found its name. */
function shown(access: AccessOf<'Metadata'>, topic: TopicAnswer): TopicAnswer {
  const isHidden = topic.name !== null && access.topic('DESCRIBE', topic.name) !== undefined
  return isHidden ? refused(null, topic.topicId) : topic
}

async function createMissing(
  access: AccessOf<'Metadata'>,
  answers: readonly TopicAnswer[],
): Promise<TopicAnswer[]> {
  const topics: WantedTopic[] = []
  const others: TopicAnswer[] = []
  await mapInTurns(answers, answer => {
    const { name, errorCode } = answer
    if (name === null || !MISSING.has(errorCode)) others.push(answer)
    else if (access.topic('CREATE', name) !== undefined) others.push(refused(name, NO_UUID))
    else topics.push({ name, topicId: NO_UUID })
  })
  return topics.length === 0 ? others : others.concat((await access.handle({ topics })).topics)
}

function refused(name: string | null, topicId: string): TopicAnswer {
  const nothing = { isInternal: false, partitions: [], topicAuthorizedOperations: NOT_ASKED }
  return { errorCode: ERROR.TOPIC_AUTHORIZATION_FAILED, name, topicId, ...nothing }
}
