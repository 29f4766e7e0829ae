/**
 * Goal: a topic reads back as it was made, whichever broker is down, and each replica answers tools.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { until } from '../support/wire-client.ts'
import { call, createWith, partitionsAt, reassign, send, TIMEOUT, whenListed } from './calls.ts'

const STEADY = { metastore: { cluster: { electionTimeoutMs: 2000 } } }
const NAMES = ['one', 'two', 'three', 'five', 'assigned']

async function replicasAt(address: string): Promise<number[][][]> {
  const topics = await Promise.all(NAMES.map(name => partitionsAt(address, name)))
  return topics.map(partitions => partitions.map(({ replicaNodes }) => replicaNodes))
}

/** In Metadata and in DescribeTopicPartitions. */
async function expectOnline(address: string, online: number[]): Promise<void> {
  const { topics } = await call(address, 'Metadata', 12, { topics: null })
  const page = await call(address, 'DescribeTopicPartitions', 0, { responsePartitionLimit: 100 })
  const all = [...topics, ...page.topics].flatMap(({ partitions }) => partitions)
  for (const { leaderId, replicaNodes, isrNodes, offlineReplicas } of all) {
    const up = replicaNodes.filter(id => online.includes(id))
    if (leaderId !== -1 && !up.includes(leaderId)) up.push(leaderId)
    const down = replicaNodes.filter(id => !online.includes(id))
    assert.deepEqual([isrNodes, offlineReplicas], [up, down])
  }
}

test('replicas stay while brokers stop and restart; the ISR changes', TIMEOUT, async () => {
  await using cluster = await Broker.startCluster(STEADY)
  const [address] = cluster.addresses
  for (const [i, factor] of [1, 2, 3, 5, 1].entries())
    await createWith(address, NAMES[i], 3, factor)
  const assigned = [[3], [3, 1], [2, 3, 1]]
  assert.deepEqual(await reassign(address, 'assigned', assigned), [0, 0, 0])
  const made = await replicasAt(address)
  assert.deepEqual(
    made.slice(0, 4).map(lists => lists.map(ids => new Set(ids).size).join('')),
    ['111', '222', '333', '555'],
  )
  assert.deepEqual(made[4], assigned)
  await expectOnline(address, [1, 2, 3])

  await cluster.stop(3)
  await whenListed(address, [1, 2])
  for (const other of cluster.addresses.slice(0, 2)) assert.deepEqual(await replicasAt(other), made)
  await expectOnline(address, [1, 2])
  // A broker that is down can be assigned.
  assert.deepEqual(await reassign(address, 'assigned', assigned), [0, 0, 0])
  const assignments = [{ partitionIndex: 0, brokerIds: [3, 2] }]
  const topics = [{ name: 'later', numPartitions: -1, replicationFactor: -1, assignments }]
  assert.equal((await call(address, 'CreateTopics', 7, { topics })).topics[0].errorCode, ERROR.NONE)

  await cluster.restart(3)
  await whenListed(address, [1, 2, 3])
  assert.deepEqual(await replicasAt(cluster.addresses[2]), made)
  await expectOnline(address, [1, 2, 3])

  // Without a majority a broker lists all, but the others are not in sync.
  await Promise.all([cluster.kill(2), cluster.kill(3)])
  await until('only one broker is in sync', async () => {
    return (await partitionsAt(address, 'three'))[0].isrNodes.join() === '1'
  })
  assert.deepEqual(await replicasAt(address), made)
})

test('each replica tells the producers and the size of a partition', TIMEOUT, async () => {
  await using cluster = await Broker.startCluster(STEADY)
  const topic = await createWith(cluster.addresses[0], 'orders', 1, 2)
  const [{ leaderId, replicaNodes }] = await partitionsAt(cluster.addresses[0], 'orders')
  const batch = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
  await send(cluster.addresses[leaderId - 1], topic, 0, batch)
  for (const [i, address] of cluster.addresses.entries()) {
    const topics = [{ name: 'orders', partitionIndexes: [0, 1] }]
    const { partitions } = (await call(address, 'DescribeProducers', 0, { topics })).topics[0]
    assert.deepEqual(
      partitions.map(one => [
        one.errorCode,
        one.activeProducers.map(({ producerId }) => producerId),
      ]),
      [
        [ERROR.NONE, [7]],
        [ERROR.UNKNOWN_TOPIC_OR_PARTITION, []],
      ],
    )
    const { results } = await call(address, 'DescribeLogDirs', 4, { topics: null })
    const sizes = results[0].topics.map(({ partitions }) => partitions[0].partitionSize)
    const isHere = [leaderId, ...replicaNodes].includes(i + 1)
    assert.deepEqual(sizes, isHere ? [batchBytes(batch).length] : [])
  }
})

test('the first replica leads while all are well, also among five', TIMEOUT, async () => {
  await using cluster = await Broker.startCluster({ brokers: 5 })
  await createWith(cluster.addresses[0], 'orders', 20, 1)
  await until('each partition is led by its replica', async () => {
    const partitions = await partitionsAt(cluster.addresses[0], 'orders')
    return partitions.every(({ leaderId, replicaNodes }) => replicaNodes.join() === `${leaderId}`)
  })
})
