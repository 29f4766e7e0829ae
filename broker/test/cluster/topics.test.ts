/**
 * What clients such as librdkafka expect of topics when there are several brokers.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { sleep } from 'waymark/internal'
import { Broker, type BrokerCluster } from '../../src/index.ts'
import { Copy } from '../../src/topics/registry-copy.ts'
import { RegistryRows } from '../../src/topics/registry-rows.ts'
import { brokerRow, REGISTRY_PARTITION, topicRow } from '../../src/topics/rows.ts'
import { withCalls } from '../log/storage.ts'
import { call, committed, create, partitionsAt, TIMEOUT } from './calls.ts'

let cluster: BrokerCluster
before(async () => {
  // Leaders stay, also on a busy machine.
  cluster = await Broker.startCluster({ metastore: { cluster: { electionTimeoutMs: 2000 } } })
})
after(() => cluster.close())

/** As the last broker tells them, which has not made the changes. */
function partitionsOf(name: string): ReturnType<typeof partitionsAt> {
  return partitionsAt(cluster.addresses[2], name)
}

async function createAssigned(name: string, lists: readonly number[][]): Promise<void> {
  const assignments = lists.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds }))
  const topic = { name, numPartitions: -1, replicationFactor: -1 }
  const topics = [{ ...topic, assignments: assignments.toReversed() }]
  const answer = await call(cluster.addresses[0], 'CreateTopics', 5, { topics })
  assert.equal(answer.topics[0].errorCode, 0)
}

test('Metadata shows the replicas that were assigned, in their order', TIMEOUT, async () => {
  const lists = [
    [3, 2, 1],
    [2, 3, 1],
    [1, 3, 2],
  ]
  await createAssigned('assigned', lists.slice(0, 2))
  const topics = [{ name: 'assigned', count: 3, assignments: [{ brokerIds: lists[2] }] }]
  await call(cluster.addresses[1], 'CreatePartitions', 3, { topics })
  const shown = (await partitionsOf('assigned')).map(({ replicaNodes }) => replicaNodes)
  assert.deepEqual(shown, lists)
})

test('assigned replicas do not choose the leader', TIMEOUT, async () => {
  await createAssigned('elsewhere', [[1], [1], [1]])
  const partitions = await partitionsOf('elsewhere')
  assert.ok(partitions.some(({ leaderId }) => leaderId > 1))
  for (const { replicaNodes } of partitions) assert.deepEqual(replicaNodes, [1])
})

test('OffsetFetch waits for a registry that is only slow', TIMEOUT, async t => {
  await create(cluster.addresses[0], 'busy')
  const address = cluster.addresses[(await cluster.coordinatorOf('new')) - 1]
  const { refresh } = RegistryRows.prototype
  t.mock.method(RegistryRows.prototype, 'refresh', async function (this: RegistryRows) {
    await sleep(1100)
    await refresh.call(this)
  })
  assert.deepEqual(await committed(address, 'new', 'busy'), { offset: -1 })
})

test('assignments have the documented bytes', () => {
  const topicId = '00112233-4455-6677-8899-aabbccddeeff'
  const topic = { state: 0, topicId, partitions: 2, replicationFactor: 1, configs: [] }
  const row = topicRow.encode({ ...topic, assignments: [[], [3]] })
  const hex = `01 00 ${topicId} 00000002 0001 01 01 01 07 03 01 02 00000003`
  assert.equal(Buffer.from(row).toString('hex'), hex.replace(/[ -]/g, ''))
})

test('a topic that is created again makes clients forget the old epochs', TIMEOUT, async () => {
  await create(cluster.addresses[0], 'again')
  assert.ok((await partitionsOf('again'))[0].leaderEpoch > 0)
  await call(cluster.addresses[0], 'DeleteTopics', 5, { topicNames: ['again'] })
  await create(cluster.addresses[0], 'again')
  const [{ leaderId, leaderEpoch }] = await partitionsOf('again')
  assert.ok(leaderId > 0)
  assert.equal(leaderEpoch, -1)
  // librdkafka then fetches with the epoch 0.
  const partitions = [{ partition: 0, currentLeaderEpoch: 0, partitionMaxBytes: 1000 }]
  const request = { replicaId: -1, sessionEpoch: -1, topics: [{ topic: 'again', partitions }] }
  const { responses } = await call(cluster.addresses[leaderId - 1], 'Fetch', 11, request)
  assert.equal(responses[0].partitions[0].errorCode, 0)
})

test('refreshes that wait for the same change share one update', TIMEOUT, async () => {
  const { topicId, partition } = REGISTRY_PARTITION
  const records = cluster.storeOf(1).partition(topicId, partition).records('of-this-test')
  let gets = 0
  const counted = withCalls(records, {
    get: (...args) => {
      gets++
      return records.get(...args)
    },
  })
  const copy = (): Copy => new Copy({ nodeId: 1, topicDefaults: new Map() })
  const value = brokerRow.encode({ configs: [] })
  await new RegistryRows(records, copy()).change(() => [{ key: 'broker/', value }])
  const behind = copy()
  const rows = new RegistryRows(counted, behind)
  await Promise.all(Array.from({ length: 10 }, () => rows.refresh()))
  assert.ok(behind.keys.has('broker/'))
  assert.equal(gets, 10 + 1)
})
