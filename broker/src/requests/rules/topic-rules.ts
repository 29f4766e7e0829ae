/** The rules of the APIs that describe and change topics and configs. */

import type { RequestOf, ResponseOf } from '../../protocol/apis.ts'
import { ERROR } from '../../protocol/errors.ts'
import { NO_UUID } from '../../protocol/schema.ts'
import { OPERATION, RESOURCE } from '../../security/acls/codes.ts'
import { refreshed } from '../current-topics.ts'
import { NOT_ASKED } from '../metadata.ts'
import { describeTopicPartitions } from '../topic-pages.ts'
import type { Access, Denial, RuleOf } from './access.ts'
import { UNKNOWN_ID } from './record-rules.ts'

const { CREATE, DELETE, DESCRIBE, DESCRIBE_CONFIGS } = OPERATION
const { TOPIC } = RESOURCE

// ---------------------------------------------------------------- Metadata

type MetadataAccess = Access<RequestOf<'Metadata'>, ResponseOf<'Metadata'>>
type WantedTopic = NonNullable<RequestOf<'Metadata'>['topics']>[number]
type TopicAnswer = ResponseOf<'Metadata'>['topics'][number]

/** The handler gives these codes for a name that has no topic. */
const MISSING: ReadonlySet<number> = new Set([
  ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  ERROR.INVALID_TOPIC_EXCEPTION,
])

export const metadata: RuleOf<'Metadata'> = async (access, request) => {
  const wanted = access.client.version === 0 && request.topics?.length === 0 ? null : request.topics
  const mayCreate = request.allowAutoTopicCreation && access.broker.options.autoCreateTopics
  const answer =
    wanted === null ? await describeAll(access) : await describeSome(access, wanted, mayCreate)
  maskOperations(access, answer.topics)
  const clusterAuthorizedOperations = access.clusterOperations(answer.clusterAuthorizedOperations)
  return { ...answer, clusterAuthorizedOperations }
}

export const topicPages: RuleOf<'DescribeTopicPartitions'> = async (access, request) => {
  const isShown = (name: string): boolean =>
    request.topics.length === 0 ? access.mayDescribe(TOPIC, name) : !access.topic(DESCRIBE, name)
  const page = await describeTopicPartitions(access.broker, request, access.client, isShown)
  maskOperations(access, page.topics)
  return page
}

function maskOperations<Q, A>(
  access: Access<Q, A>,
  topics: readonly { name: string | null; topicAuthorizedOperations: number }[],
): void {
  for (const topic of topics) {
    const offered = topic.topicAuthorizedOperations
    topic.topicAuthorizedOperations = access.operations(offered, TOPIC, topic.name ?? '')
  }
}

async function describeAll(access: MetadataAccess): Promise<ResponseOf<'Metadata'>> {
  const answer = await access.handle()
  const topics = answer.topics.filter(({ name }) => access.mayDescribe(TOPIC, name ?? ''))
  return { ...answer, topics }
}

async function describeSome(
  access: MetadataAccess,
  wanted: readonly WantedTopic[],
  mayCreate: boolean,
): Promise<ResponseOf<'Metadata'>> {
  const nameOf = ({ name, topicId }: WantedTopic): string | null =>
    topicId === NO_UUID ? name : null
  const names = new Set(wanted.flatMap(topic => nameOf(topic) ?? []))
  const hidden = new Set([...names].filter(name => access.topic(DESCRIBE, name) !== undefined))
  const allowed = wanted.filter(topic => nameOf(topic) === null || !hidden.has(topic.name ?? ''))
  // Only a right on the cluster lets the handler create whatever it does not find.
  const allowAutoTopicCreation = mayCreate && access.mayOnCluster(CREATE)
  const answer = await access.handle({ topics: allowed, allowAutoTopicCreation })
  // In version 0 the handler takes an empty list for all topics.
  let topics = allowed.length === 0 ? [] : answer.topics.map(topic => shown(access, topic))
  if (mayCreate && !allowAutoTopicCreation) topics = await createMissing(access, topics)
  return { ...answer, topics: [...topics, ...Array.from(hidden, name => refused(name, NO_UUID))] }
}

/** A topic that was asked for by its id is judged when the handler has found its name. */
function shown(access: MetadataAccess, topic: TopicAnswer): TopicAnswer {
  const isHidden = topic.name !== null && access.topic(DESCRIBE, topic.name) !== undefined
  return isHidden ? refused(null, topic.topicId) : topic
}

async function createMissing(
  access: MetadataAccess,
  answers: readonly TopicAnswer[],
): Promise<TopicAnswer[]> {
  const topics: WantedTopic[] = []
  const others = answers.flatMap(answer => {
    const { name, errorCode } = answer
    if (name === null || !MISSING.has(errorCode)) return [answer]
    if (access.topic(CREATE, name) !== undefined) return [refused(name, NO_UUID)]
    topics.push({ name, topicId: NO_UUID })
    return []
  })
  return topics.length === 0 ? others : [...others, ...(await access.handle({ topics })).topics]
}

function refused(name: string | null, topicId: string): TopicAnswer {
  const nothing = { isInternal: false, partitions: [], topicAuthorizedOperations: NOT_ASKED }
  return { errorCode: ERROR.TOPIC_AUTHORIZATION_FAILED, name, topicId, ...nothing }
}

// ---------------------------------------------------------------- CreateTopics, DeleteTopics

/** The first version of DeleteTopics that can name a topic by its id. */
const DELETE_IDS_FROM = 6
const NO_TOPIC: Denial = {
  errorCode: ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  errorMessage: 'there is no such topic',
}
const NOT_CURRENT: Denial = {
  errorCode: ERROR.REQUEST_TIMED_OUT,
  errorMessage: 'the topics cannot be read now',
}

export const createTopics: RuleOf<'CreateTopics'> = async access => {
  const answer = await (access.mayOnCluster(CREATE)
    ? access.handle()
    : access.inParts('topics', 'topics', ({ name }) => access.topic(CREATE, name)))
  const topicConfigErrorCode = ERROR.TOPIC_AUTHORIZATION_FAILED
  const withheld = { topicConfigErrorCode, numPartitions: -1, replicationFactor: -1, configs: [] }
  const topics = answer.topics.map(topic => {
    const isDescribed = topic.numPartitions !== -1
    const mustHide = isDescribed && !access.rights.may(DESCRIBE_CONFIGS, TOPIC, topic.name)
    return mustHide ? { ...topic, ...withheld } : topic
  })
  return { ...answer, topics }
}

export const deleteTopics: RuleOf<'DeleteTopics'> = async access => {
  if (access.mayOnCluster(DELETE)) return await access.handle()
  const { topics } = access.broker
  const isCurrent = await refreshed(access.broker)
  const checkName = (name: string): Denial | undefined => {
    const hidden = access.topic(DESCRIBE, name)
    if (hidden !== undefined) return hidden
    const denial = access.topic(DELETE, name)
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
    if (topic !== undefined) return access.topic(DELETE, topic.name)
    return isCurrent ? UNKNOWN_ID : NOT_CURRENT
  })
  for (const response of answer.responses) {
    const name = topics.byId(response.topicId)?.name
    const isRefused = response.errorCode === ERROR.TOPIC_AUTHORIZATION_FAILED
    if (isRefused && name !== undefined && access.mayDescribe(TOPIC, name)) response.name = name
  }
  return answer
}

// ---------------------------------------------------------------- configs

/** The requests about configs number their resources differently than ACLs do. */
const CONFIGS_OF = { TOPIC: 2, GROUP: 32 } as const

interface ConfigResource {
  readonly resourceType: number
  readonly resourceName: string
}

/** The configs of brokers belong to the cluster. */
export function onConfigs<Q, A>(
  access: Access<Q, A>,
  operation: number,
): (resource: ConfigResource) => Denial | undefined {
  return ({ resourceType, resourceName }) => {
    if (resourceType === CONFIGS_OF.TOPIC) return access.topic(operation, resourceName)
    if (resourceType === CONFIGS_OF.GROUP) return access.group(operation, resourceName)
    return access.cluster(operation)
  }
}
