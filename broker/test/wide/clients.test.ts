/**
 * Goal: clients work with 10 000 partitions, in one topic and in a thousand, also when a broker is
 * killed. Method: kafkajs and the bench's idempotent producers, on a cluster of three.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type ICustomPartitioner, Kafka, logLevel } from 'kafkajs'
import { WideProducers } from '../../bench/clients/wide-producers.ts'
import {
  countAll,
  createAll,
  deleteAll,
  namesOf,
  placesOf,
} from '../../bench/clients/wide-topics.ts'
import { Broker, type BrokerCluster } from '../../src/index.ts'
import { TIMEOUT } from '../cluster/calls.ts'
import { until } from '../support/wire-client.ts'

const PARTITIONS = 10_000
/** The default partitioner chooses the same, after a look at all partitions for each message. */
const namedPartition: ICustomPartitioner =
  () =>
  ({ message }) =>
    message.partition as number

let cluster: BrokerCluster

before(async () => {
  // The clients share the brokers' thread, and keep it busy for longer than the default.
  cluster = await Broker.startCluster({ metastore: { cluster: { electionTimeoutMs: 3000 } } })
})
after(() => cluster.close())

for (const shape of [
  { topics: 1, partitions: PARTITIONS },
  { topics: 1000, partitions: 10 },
]) {
  test(
    `a group of kafkajs consumes ${shape.topics} x ${shape.partitions} partitions`,
    TIMEOUT,
    async t => {
      const kafka = new Kafka({ brokers: cluster.addresses, logLevel: logLevel.NOTHING })
      const groupId = `group-${shape.topics}`
      const admin = kafka.admin()
      const producer = kafka.producer({ createPartitioner: namedPartition })
      const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100, sessionTimeout: 60_000 })
      const clients = [admin, producer, consumer]
      t.after(() => Promise.all(clients.map(client => client.disconnect())))
      await Promise.all(clients.map(client => client.connect()))
      const topics = namesOf(shape)
      await admin.createTopics({
        topics: topics.map(topic => ({ topic, numPartitions: shape.partitions })),
      })

      const topicMessages = topics.map(topic => ({
        topic,
        messages: Array.from({ length: shape.partitions }, (_, partition) => {
          return { partition, value: `${topic}/${partition}` }
        }),
      }))
      await producer.sendBatch({ topicMessages })

      const found = new Set<string>()
      await consumer.subscribe({ topics, fromBeginning: true })
      await consumer.run({
        autoCommit: false,
        async eachMessage({ topic, partition, message }) {
          if (String(message.value) === `${topic}/${partition}`) found.add(String(message.value))
        },
      })
      await until('the group has all records', async () => found.size === PARTITIONS)
      const places = await placesOf(cluster.addresses[0])
      await consumer.commitOffsets(
        places.map(({ topic, partition }) => ({ topic, partition, offset: '1' })),
      )
      await consumer.disconnect()
      const committed = (await admin.fetchOffsets({ groupId })).flatMap(
        ({ partitions }) => partitions,
      )
      assert.equal(committed.filter(({ offset }) => offset === '1').length, PARTITIONS)

      await admin.deleteTopics({ topics, timeout: TIMEOUT.timeout })
      assert.deepEqual(await admin.listTopics(), [])
    },
  )
}

test('after a kill, idempotent producers go on in all partitions', TIMEOUT, async () => {
  const shape = { topics: 1000, partitions: 10 }
  const [address] = cluster.addresses
  await createAll(address, shape)
  using producers = await WideProducers.connect(address)
  await producers.writeToAll()
  await Promise.all([producers.run(10, 1), cluster.kill(2)])
  assert.ok(producers.sent >= 2 * PARTITIONS)
  assert.equal(await countAll(address), producers.sent)
  await deleteAll(address, shape)
})
