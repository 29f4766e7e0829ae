/**
 * Goal: of a request with allowed and refused parts, the allowed ones are carried out; lists, ids
 * and automatic creation show nothing that the client may not describe.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, test } from 'node:test'
import type { RequestOf } from '../../src/protocol/apis.ts'
import { NO_UUID } from '../../src/protocol/schema.ts'
import { OPERATION, PATTERN, PERMISSION } from '../../src/security/acls/codes.ts'
import { batchBytes } from '../batches.ts'
import { commitOffset } from '../groups/calls.ts'
import { until, withClient } from '../support/wire-client.ts'
import { valuesOf } from '../testing/support.ts'
import { adding, initProducer, LONG_MS, newStage } from './stage.ts'
import { allow, ask, codesIn, Guarded } from './support.ts'

const REFUSED = 29
const records = [{ value: 'first' }]
const warnings: Record<string, unknown>[] = []
const logger = {
  ...{ debug() {}, info() {}, error() {} },
  warn: (details: object): void => void warnings.push({ ...details }),
}

const guarded = await Guarded.start({
  topics: { a: { records }, b: { records }, c: { records }, written: {}, silent: {} },
  logger,
})
const { admin, broker, client } = guarded
after(() => guarded[Symbol.asyncDispose]())

function named(...names: string[]): { name: string }[] {
  return names.map(name => ({ name }))
}

function outcomes(list: readonly { name: string | null; errorCode: number }[]): string[] {
  return list.map(({ name, errorCode }) => `${name} ${errorCode}`)
}

function bits(...operations: (keyof typeof OPERATION)[]): number {
  return operations.reduce((sum, name) => sum + 2 ** OPERATION[name], 0)
}

function produce(value: string, acks: number, ...names: string[]): RequestOf<'Produce'> {
  const partitionData = [{ index: 0, records: [batchBytes({ values: [value] })] }]
  const topicData = names.map(name => ({ name, partitionData }))
  return { transactionalId: null, acks, timeoutMs: 0, topicData }
}

test('Produce appends the allowed batches in the order of their requests', async () => {
  await guarded.grant(allow('WRITE', 'TOPIC', 'written'))
  const [mixed] = await Promise.all([
    ask(client, 'Produce', produce('1', 1, 'b', 'written', 'c')),
    ask(client, 'Produce', produce('2', 1, 'written')),
  ])
  assert.deepEqual(
    mixed.responses.map(({ name, partitionResponses: [one] }) => [name, one.errorCode]),
    Object.entries({ b: REFUSED, written: 0, c: REFUSED }),
  )
  assert.deepEqual(await valuesOf(broker, 'written'), ['1', '2'])
  assert.deepEqual(await valuesOf(broker, 'b'), ['first'])
  const { reason } = warnings.find(({ api, subject }) => api === 'Produce' && subject === 'b') ?? {}
  assert.equal(reason, 'User:ANONYMOUS lacks WRITE on the TOPIC')
})

test('a producer that wants no answer loses its connection by a refusal', async () => {
  await guarded.grant(allow('WRITE', 'TOPIC', 'silent'))
  await withClient(broker.address, async own => {
    await assert.rejects(ask(own, 'Produce', produce('1', 0, 'silent', 'b')), /closed/)
  })
  assert.deepEqual(await valuesOf(broker, 'silent'), ['1'])
  assert.deepEqual(await valuesOf(broker, 'b'), ['first'])
})

test('Fetch judges an id by the name of its topic', async () => {
  await guarded.grant(allow('READ', 'TOPIC', 'a'))
  const ids = [await guarded.idOf('b'), randomUUID(), await guarded.idOf('a')]
  const partitions = [{ partition: 0, partitionMaxBytes: 1000 }]
  const topics = ids.map(topicId => ({ topicId, partitions }))
  const { responses } = await ask(client, 'Fetch', { topics })
  assert.deepEqual(
    responses.map(({ topicId, partitions: [one] }) => [topicId, one.errorCode, one.records.length]),
    [
      [ids[0], REFUSED, 0],
      [ids[1], 100, 0],
      [ids[2], 0, 1],
    ],
  )
})

test('Metadata hides topics in its list, and the name behind an id', async () => {
  await guarded.grant(allow('READ', 'TOPIC', 'a'))
  for (const [topics, version] of [[null, 12] as const, [[], 0] as const]) {
    assert.deepEqual(outcomes((await ask(client, 'Metadata', { topics }, version)).topics), ['a 0'])
  }
  const ids = [await guarded.idOf('a'), await guarded.idOf('b')]
  // The name beside an id must not lend its rights.
  const topics = [...ids.map(topicId => ({ topicId, name: 'a' })), { name: 'c' }]
  const answer = await ask(client, 'Metadata', { topics })
  assert.deepEqual(
    answer.topics.map(one => [one.name, one.topicId, one.errorCode, one.partitions.length]),
    [
      ['a', ids[0], 0, 1],
      [null, ids[1], REFUSED, 0],
      ['c', NO_UUID, REFUSED, 0],
    ],
  )
})

test('Metadata creates only the topics that the client may create', async () => {
  const prefixed = { patternType: PATTERN.PREFIXED }
  await guarded.grant(allow('WRITE', 'TOPIC', 'auto', prefixed), allow('CREATE', 'TOPIC', 'auto-1'))
  const topics = named('auto-1', 'auto-2')
  const answer = await ask(client, 'Metadata', { topics, allowAutoTopicCreation: true })
  assert.deepEqual(outcomes(answer.topics).sort(), ['auto-1 0', `auto-2 ${REFUSED}`])
  const later = await ask(client, 'Metadata', { topics, allowAutoTopicCreation: false })
  assert.deepEqual(outcomes(later.topics), ['auto-1 0', 'auto-2 3'])
})

test('the cursor of DescribeTopicPartitions steps over hidden topics', async () => {
  await guarded.grant(allow('READ', 'TOPIC', 'a'), allow('READ', 'TOPIC', 'c'))
  const page = await ask(client, 'DescribeTopicPartitions', { responsePartitionLimit: 1 })
  assert.deepEqual([outcomes(page.topics), page.nextCursor?.topicName], [['a 0'], 'c'])
  assert.equal(page.topics[0].topicAuthorizedOperations, bits('READ', 'DESCRIBE'))
})

test('CreateTopics tells the configs only to a client that may describe them', async () => {
  await guarded.grant(
    ...['shown', 'plain'].map(name => allow('CREATE', 'TOPIC', name)),
    allow('DESCRIBE_CONFIGS', 'TOPIC', 'shown'),
  )
  const topics = ['shown', 'denied', 'plain'].map(name => ({
    ...{ name, numPartitions: 2, replicationFactor: 1 },
  }))
  const answer = await ask(client, 'CreateTopics', { topics })
  assert.deepEqual(outcomes(answer.topics), ['shown 0', `denied ${REFUSED}`, 'plain 0'])
  const [shown, , plain] = answer.topics
  assert.deepEqual([shown.topicConfigErrorCode, shown.numPartitions], [undefined, 2])
  assert.deepEqual([plain.topicConfigErrorCode, plain.numPartitions, plain.configs], [29, -1, []])
})

test('DeleteTopics tells names and absence only to a client that may describe them', async () => {
  await guarded.grant(allow('DESCRIBE', 'TOPIC', 'a'), allow('DESCRIBE', 'TOPIC', 'absent'))
  const ids = [await guarded.idOf('a'), await guarded.idOf('b'), randomUUID()]
  const topics = [...ids.map(topicId => ({ topicId })), ...named('absent', 'hidden')]
  const { responses } = await ask(client, 'DeleteTopics', { topics })
  assert.deepEqual(outcomes(responses), ['a 29', 'null 29', 'null 100', 'absent 3', 'hidden 29'])
  assert.doesNotMatch(responses[1].errorMessage ?? '', /\bb\b/)
})

test('offsets are committed, shown and deleted only for the allowed topics', async () => {
  for (const groupId of ['kitchen', 'office']) await commitOffset(admin, groupId, 'b', 7)
  await guarded.grant(allow('ALL', 'GROUP', 'kitchen'), allow('READ', 'TOPIC', 'a'))
  const groupId = 'kitchen'
  const partitions = [{ partitionIndex: 0, committedOffset: 1 }]
  const topics = ['b', 'a'].map(name => ({ name, partitions, partitionIndexes: [0] }))
  const offsetsOf = async (asker = client, wanted: typeof topics | null = null) => {
    const groups = [{ groupId, topics: wanted }, { groupId: 'office' }]
    const [own, other] = (await ask(asker, 'OffsetFetch', { groups })).groups
    assert.equal(other.errorCode, asker === admin ? 0 : 30)
    const lineOf = ({ name, partitions: [one] }: (typeof own.topics)[number]): string =>
      `${name} ${one.committedOffset} ${one.errorCode}`
    return own.topics.map(lineOf).sort()
  }
  assert.deepEqual(codesIn(await ask(client, 'OffsetCommit', { groupId, topics })), [REFUSED])
  assert.deepEqual(await offsetsOf(admin), ['a 1 0', 'b 7 0'])
  assert.deepEqual(await offsetsOf(), ['a 1 0'])
  assert.deepEqual(await offsetsOf(client, topics), ['a 1 0', `b -1 ${REFUSED}`])
  assert.deepEqual(codesIn(await ask(client, 'OffsetDelete', { groupId, topics })), [REFUSED])
  assert.deepEqual(await offsetsOf(admin), ['b 7 0'])
})

test('AddPartitionsToTxn adds nothing if one of its topics is refused', async () => {
  const names = await newStage(guarded, [initProducer])
  const { transactionalId } = names
  await guarded.grant(
    allow('WRITE', 'TRANSACTIONAL_ID', transactionalId),
    ...['a', 'absent'].map(name => allow('WRITE', 'TOPIC', name)),
  )
  const v3AndBelowTopics = ['a', 'b', 'absent'].map(name => ({ name, partitions: [0] }))
  const answer = await ask(client, 'AddPartitionsToTxn', { ...adding(names), v3AndBelowTopics })
  assert.deepEqual(codesIn(answer), [55, REFUSED, 3])
  const described = await ask(admin, 'DescribeTransactions', {
    transactionalIds: [transactionalId],
  })
  assert.equal(described.transactionStates[0].transactionState, 'Empty')
})

test('a pattern gives a member only the topics that it may describe', async () => {
  const member = allow('READ', 'GROUP', 'patterns')
  const joined = { groupId: 'patterns', memberId: 'member', rebalanceTimeoutMs: LONG_MS }
  let memberEpoch = 0
  const targetsAfter = async (request: object): Promise<string[]> => {
    assert.deepEqual(
      codesIn(await ask(client, 'ConsumerGroupHeartbeat', { ...joined, ...request })),
      [],
    )
    const { groups } = await ask(admin, 'ConsumerGroupDescribe', { groupIds: [joined.groupId] })
    memberEpoch = groups[0].members[0].memberEpoch
    return groups[0].members[0].targetAssignment.topicPartitions.map(one => one.topicName)
  }
  await guarded.grant(member, allow('DESCRIBE', 'TOPIC', 'a'))
  const first = { subscribedTopicRegex: '[abc]', topicPartitions: [] }
  assert.deepEqual(await targetsAfter(first), ['a'])
  await guarded.grant(member, allow('DESCRIBE', 'TOPIC', 'c'))
  await until('the target follows the ACLs', async () => {
    return (await targetsAfter({ memberEpoch })).join() === 'c'
  })
})

test('the fields of authorized operations have those of the client', async () => {
  const operationsOf = async (): Promise<number[]> => {
    const asked = { includeClusterAuthorizedOperations: true }
    const wanted = { ...asked, topics: named('a'), includeTopicAuthorizedOperations: true }
    const metadata = await ask(client, 'Metadata', wanted, 10)
    const groups = { groups: ['kitchen'], includeAuthorizedOperations: true }
    return [
      metadata.topics[0].topicAuthorizedOperations,
      (await ask(client, 'DescribeGroups', groups, 5)).groups[0].authorizedOperations,
      metadata.clusterAuthorizedOperations,
      (await ask(client, 'DescribeCluster', asked)).clusterAuthorizedOperations,
    ]
  }
  const acls = [
    allow('ALL', 'TOPIC', '*'),
    allow('ALTER', 'TOPIC', 'a', { permissionType: PERMISSION.DENY }),
    allow('READ', 'GROUP', 'kitchen'),
    allow('CREATE', 'CLUSTER'),
  ]
  const configs = bits('DESCRIBE_CONFIGS', 'ALTER_CONFIGS')
  const ofTopic = bits('READ', 'WRITE', 'CREATE', 'DELETE', 'DESCRIBE') + configs
  const ofGroup = bits('READ', 'DESCRIBE')
  await guarded.grant(...acls)
  assert.deepEqual(await operationsOf(), [ofTopic, ofGroup, 0, 0])
  await guarded.grant(...acls, allow('DESCRIBE', 'CLUSTER'))
  const ofCluster = bits('CREATE', 'DESCRIBE')
  assert.deepEqual(await operationsOf(), [ofTopic, ofGroup, ofCluster, ofCluster])
  assert.equal((await ask(client, 'DescribeCluster', {})).clusterAuthorizedOperations, -(2 ** 31))
})

test('the calls for tests need no rights', async () => {
  await guarded.grant()
  await broker.produce('c', [{ value: 'second' }])
  assert.deepEqual(await valuesOf(broker, 'c'), ['first', 'second'])
})
