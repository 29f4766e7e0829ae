/** The topic, group and transactional id of one case, made and watched by the admin. */
import assert from 'node:assert/strict'
import type { ApiName, RequestOf, ResponseOf } from '../../src/protocol/apis.ts'
import type { Sketch } from '../../src/protocol/sketch.ts'
import { commitOffset } from '../groups/calls.ts'
import { joinRequest } from '../groups/fake-group.ts'
import type { WireClient } from '../support/wire-client.ts'
import { ANY_ACL, allow, ask, codesIn, create, type Guarded } from './support.ts'

/** No timer ends a member or a transaction while a case runs. */
export const LONG_MS = 900_000
export const CONFIGS = { TOPIC: 2, BROKER: 4, GROUP: 32 } as const

export interface Names {
  /** Has one record, and the group has an offset in it. */
  readonly topic: string
  readonly topicId: string
  /** No topic has this name. */
  readonly fresh: string
  readonly groupId: string
  readonly transactionalId: string
  /** Has one ACL, and no password. */
  readonly user: string
  readonly memberId: string
  readonly generationId: number
  readonly producerId: number
  readonly producerEpoch: number
}

/** A step of the admin before a case. It returns the names that it has learned. */
export type Step = (admin: WireClient, names: Names) => Promise<Partial<Names>>

let stages = 0

export async function newStage(guarded: Guarded, steps: readonly Step[]): Promise<Names> {
  const { admin, broker } = guarded
  const [topic, fresh, groupId, transactionalId, user] = 'topic fresh group id user'
    .split(' ')
    .map(kind => `${kind}-${stages}.`)
  stages++
  await broker.produce(topic, [{ value: 'tea' }])
  await commitOffset(admin, groupId, topic, 0)
  await create(admin, [allow('READ', 'TOPIC', topic, { principal: `User:${user}` })])
  let names: Names = {
    ...{ topic, topicId: await guarded.idOf(topic), fresh, groupId, transactionalId, user },
    ...{ memberId: '', generationId: -1, producerId: -1, producerEpoch: -1 },
  }
  for (const step of steps) names = { ...names, ...(await step(admin, names)) }
  return names
}

async function succeed<N extends ApiName>(
  admin: WireClient,
  api: N,
  sketch: Sketch<RequestOf<N>>,
  version?: number,
): Promise<ResponseOf<N>> {
  const answer = await ask(admin, api, sketch, version)
  assert.deepEqual(codesIn(answer), [], api)
  return answer
}

export function joining({ groupId }: Names): RequestOf<'JoinGroup'> {
  return joinRequest({ groupId, sessionTimeoutMs: LONG_MS, rebalanceTimeoutMs: LONG_MS })
}

export function subscribing({
  groupId,
  topic,
}: Names): Sketch<RequestOf<'ConsumerGroupHeartbeat'>> {
  const member = { memberId: 'member', rebalanceTimeoutMs: LONG_MS, topicPartitions: [] }
  return { groupId, ...member, subscribedTopicNames: [topic] }
}

export function adding(names: Names): RequestOf<'AddPartitionsToTxn'> {
  return {
    v3AndBelowTransactionalId: names.transactionalId,
    v3AndBelowProducerId: names.producerId,
    v3AndBelowProducerEpoch: names.producerEpoch,
    v3AndBelowTopics: [{ name: names.topic, partitions: [0] }],
  }
}

export const join: Step = async (admin, names) => {
  const { memberId, generationId } = await succeed(admin, 'JoinGroup', joining(names), 3)
  return { memberId, generationId }
}

export const sync: Step = (admin, names) => succeed(admin, 'SyncGroup', names, 3).then(() => ({}))

export const subscribe: Step = (admin, names) =>
  succeed(admin, 'ConsumerGroupHeartbeat', subscribing(names)).then(() => ({}))

export const initProducer: Step = async (admin, { transactionalId }) => {
  const request = { transactionalId, transactionTimeoutMs: LONG_MS }
  const { producerId, producerEpoch } = await succeed(admin, 'InitProducerId', request)
  return { producerId, producerEpoch }
}

export const begin: Step = (admin, names) =>
  succeed(admin, 'AddPartitionsToTxn', adding(names)).then(() => ({}))

/** All that a request could change about these names. */
export function stateOf(admin: WireClient, names: Names): Promise<unknown[]> {
  const { topic, fresh, groupId, transactionalId, user } = names
  const at = (timestamp: number) => ({
    topics: [{ name: topic, partitions: [{ partitionIndex: 0, timestamp }] }],
  })
  const resources = [
    { resourceType: CONFIGS.TOPIC, resourceName: topic },
    { resourceType: CONFIGS.BROKER, resourceName: '' },
    { resourceType: CONFIGS.GROUP, resourceName: groupId },
  ]
  const topics = [{ name: topic }, { name: fresh }]
  return Promise.all([
    ask(admin, 'Metadata', { topics, allowAutoTopicCreation: false }),
    ask(admin, 'ListOffsets', at(-1)),
    ask(admin, 'ListOffsets', at(-2)),
    ask(admin, 'DescribeConfigs', { resources }),
    ask(admin, 'DescribeGroups', { groups: [groupId] }),
    ask(admin, 'ConsumerGroupDescribe', { groupIds: [groupId] }),
    ask(admin, 'OffsetFetch', { groups: [{ groupId }], requireStable: true }),
    ask(admin, 'DescribeTransactions', { transactionalIds: [transactionalId] }),
    ask(admin, 'DescribeAcls', { ...ANY_ACL, principalFilter: `User:${user}` }),
    ask(admin, 'DescribeUserScramCredentials', { users: [{ name: user }] }),
    ask(admin, 'DescribeClientQuotas', {}),
  ])
}
