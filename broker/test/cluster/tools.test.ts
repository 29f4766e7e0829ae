/**
 * Goal: each broker of a cluster, and a read replica, answer the smaller requests of tools.
 * Method: pages are joined and compared with Metadata; shards lose their only replica; and the admin
 * clients of kafkajs and @platformatic/kafka ask. test/kafka compares the answers with Kafka's.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Admin } from '@platformatic/kafka'
import { Broker } from '../../src/index.ts'
import type { ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { withAdmin } from '../clients/kafkajs-client.ts'
import { Scene } from '../replica/scene.ts'
import { until } from '../support/wire-client.ts'
import { call, create, createWith, TIMEOUT } from './calls.ts'

type Page = ResponseOf<'DescribeTopicPartitions'>

async function pagesOf(address: string, responsePartitionLimit: number): Promise<Page[]> {
  const pages: Page[] = []
  do {
    const request = { responsePartitionLimit, cursor: pages.at(-1)?.nextCursor ?? null }
    pages.push(await call(address, 'DescribeTopicPartitions', 0, request))
  } while (pages.at(-1)?.nextCursor)
  return pages
}

/** A line for each partition. */
function linesOf(topics: ResponseOf<'Metadata'>['topics']): string[] {
  return topics.flatMap(({ name, topicId, partitions }) =>
    partitions.map(({ partitionIndex, leaderId, leaderEpoch, replicaNodes }) =>
      [name, topicId, partitionIndex, leaderId, leaderEpoch, ...replicaNodes].join(' '),
    ),
  )
}

async function expectAsMetadata(address: string, pages: readonly Page[]): Promise<void> {
  const { topics } = await call(address, 'Metadata', 12, { topics: null })
  const sorted = topics.toSorted((a, b) => (String(a.name) < String(b.name) ? -1 : 1))
  assert.deepEqual(linesOf(pages.flatMap(page => page.topics)), linesOf(sorted))
}

/** The codes of an election for these partitions of one topic. */
async function elect(address: string, topic: string, partitions: number[], electionType = 0) {
  const request = { electionType, topicPartitions: [{ topic, partitions }] }
  const { replicaElectionResults } = await call(address, 'ElectLeaders', 2, request)
  return replicaElectionResults[0].partitionResult.map(({ errorCode }) => errorCode)
}

test('10 000 partitions come in pages of 2000, from each broker', TIMEOUT, async () => {
  const metastore = { cluster: { electionTimeoutMs: 5000 } }
  await using cluster = await Broker.startCluster({ metastore })
  await create(cluster.addresses[0], 'wide', 10_000)
  const assignments = [3, 1, 2].map((id, partitionIndex) => ({ partitionIndex, brokerIds: [id] }))
  const topics = [{ name: 'assigned', numPartitions: -1, replicationFactor: -1, assignments }]
  await call(cluster.addresses[0], 'CreateTopics', 7, { topics, timeoutMs: TIMEOUT.timeout })
  for (const address of cluster.addresses) {
    const pages = await pagesOf(address, 1_000_000)
    const sizes = pages.map(page => linesOf(page.topics).length)
    assert.deepEqual(sizes, [2000, 2000, 2000, 2000, 2000, 3])
    await expectAsMetadata(address, pages)
    assert.deepEqual(await elect(address, 'wide', [9999, 10_000]), [
      ERROR.ELECTION_NOT_NEEDED,
      ERROR.UNKNOWN_TOPIC_OR_PARTITION,
    ])
  }
})

test('a partition without a leader is told, and no topic is called unknown', TIMEOUT, async () => {
  await using cluster = await Broker.startCluster({ brokers: 2 })
  const [address] = cluster.addresses
  await createWith(address, 'orders', 1, 2)
  await cluster.kill(2)
  await until('the partition has no leader', async () => {
    return (await pagesOf(address, 1))[0].topics[0].partitions[0].leaderId === -1
  })
  const topics = [{ name: 'unknown' }]
  const [preferred, unclean, all, unknown] = await Promise.all([
    elect(address, 'orders', [0, 1]),
    elect(address, 'orders', [0], 1),
    call(address, 'ElectLeaders', 2, { topicPartitions: null }),
    call(address, 'DescribeTopicPartitions', 0, { topics }),
  ])
  assert.deepEqual(preferred, [ERROR.PREFERRED_LEADER_NOT_AVAILABLE, ERROR.REQUEST_TIMED_OUT])
  assert.deepEqual(unclean, [ERROR.ELIGIBLE_LEADERS_NOT_AVAILABLE])
  const [{ errorCode }] = all.replicaElectionResults[0].partitionResult
  assert.equal(errorCode, ERROR.PREFERRED_LEADER_NOT_AVAILABLE)
  assert.equal(unknown.topics[0].errorCode, ERROR.LEADER_NOT_AVAILABLE)
  const [producers, dirs] = await Promise.all([
    call(address, 'DescribeProducers', 0, { topics: [{ name: 'orders', partitionIndexes: [0] }] }),
    call(address, 'DescribeLogDirs', 4, { topics: null }),
  ])
  assert.match(`${producers.topics[0].partitions[0].errorMessage}`, /has no leader/)
  assert.equal(dirs.results[0].topics[0].partitions[0].partitionSize, -1)
})

test('a read replica pages through the topics of its source', TIMEOUT, async () => {
  await using scene = await Scene.start()
  for (const name of ['b', 'a']) await create(scene.source.broker.address, name, 3)
  await scene.ship()
  const { address } = (await scene.startReplica()).broker
  const pages = await pagesOf(address, 2)
  assert.equal(pages.length, 3)
  await expectAsMetadata(address, pages)
  assert.deepEqual(await elect(address, 'a', [2]), [ERROR.ELECTION_NOT_NEEDED])
})

test('admin clients find no reassignments and no quotas', TIMEOUT, async t => {
  await using broker = await Broker.start({ topics: { orders: {} } })
  const listed = await withAdmin(broker.address, admin => admin.listPartitionReassignments({}))
  assert.deepEqual(listed, { topics: [] })
  const admin = new Admin({ clientId: 'tools', bootstrapBrokers: [broker.address] })
  t.after(() => admin.close())
  const components = [{ entityType: 'user', matchType: 0, match: 'alice' } as const]
  assert.deepEqual(await admin.describeClientQuotas({ components }), [])
})

test('a cursor beyond the last partition gives its topic without any', TIMEOUT, async () => {
  await using scene = await Scene.start()
  const { address } = scene.source.broker
  for (const name of ['a', 'b']) await create(address, name, 3)
  const request = { responsePartitionLimit: 9, cursor: { topicName: 'a', partitionIndex: 7 } }
  const { topics } = await call(address, 'DescribeTopicPartitions', 0, request)
  assert.deepEqual(
    topics.map(({ name, partitions }) => `${name} ${partitions.length}`),
    ['a 0', 'b 3'],
  )
})

test('the admin of @platformatic/kafka sets and reads a quota', async t => {
  await using broker = await Broker.start()
  const admin = new Admin({ clientId: 'tools', bootstrapBrokers: [broker.address] })
  t.after(() => admin.close())
  const entities = [{ entityType: 'user', entityName: 'alice' } as const]
  const ops = [{ key: 'producer_byte_rate', value: 1000, remove: false } as const]
  await admin.alterClientQuotas({ entries: [{ entities, ops }] })
  const components = [{ entityType: 'user', matchType: 0, match: 'alice' } as const]
  const values = [{ key: 'producer_byte_rate', value: 1000 }]
  assert.deepEqual(await admin.describeClientQuotas({ components }), [{ entity: entities, values }])
})
