/**
 * Goal: the example assigns clients to brokers so that kafkajs drops no record, and serves the
 * versions that clients need.
 * Method: its brokers share a store in this process.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import kafkajs from 'kafkajs'
import type { Address } from '../../../../examples/leaderless/messages.ts'
import { call } from '../../support/kit.ts'
import { openKit } from '../log-kit.ts'
import { PARTITIONS, startExample } from './example-broker.ts'

const kit = await openKit()
after(() => kit[Symbol.asyncDispose]())

test('kafkajs drops no record when a broker vanishes, and clients use all brokers', async t => {
  const live = new Set<Address>()
  await using staying = await startExample(kit, live)
  await using vanishing = await startExample(kit, live)
  const topic = 'orders'
  const messages = Array.from({ length: PARTITIONS }, (_, partition) => ({ partition, value: 'a' }))
  const clients = ['a', 'b', 'c', 'd'].map(clientId => {
    const kafka = new kafkajs.Kafka({
      clientId,
      brokers: [staying.address],
      logLevel: 0,
      connectionTimeout: 30_000,
    })
    // The fault needs the other broker's response before the retry.
    const retry = { retries: 10, initialRetryTime: 1000 }
    return { admin: kafka.admin(), producer: kafka.producer({ idempotent: true, retry }) }
  })
  const leaders = new Set<number>()
  for (const { admin, producer } of clients) {
    t.after(() => Promise.all([admin.disconnect(), producer.disconnect()]))
    await Promise.all([admin.connect(), producer.connect()])
    await producer.send({ topic, messages })
    const { topics } = await admin.fetchTopicMetadata({ topics: [topic] })
    leaders.add(topics[0].partitions[0].leader)
  }
  await vanishing.stop()
  await Promise.all(clients.map(({ producer }) => producer.send({ topic, messages })))

  const partitions = messages.map(({ partition }) => ({ partitionIndex: partition, timestamp: -1 }))
  const { topics } = await call(staying.address, 'ListOffsets', 1, {
    topics: [{ name: topic, partitions }],
  })
  for (const { offset } of topics[0].partitions) assert.equal(offset, 2 * clients.length)
  assert.equal(leaders.size, 2)
})

test('JoinGroup has the versions from that of librdkafka to that of Java 4.0.0', async () => {
  await using broker = await startExample(kit)
  const { apiKeys } = await call(broker.address, 'ApiVersions', 0, {})
  assert.deepEqual(
    apiKeys.find(({ apiKey }) => apiKey === 11),
    { apiKey: 11, minVersion: 0, maxVersion: 2 },
  )
  const protocols = [{ name: 'range', metadata: Buffer.from('orders') }]
  for (const version of [0, 1, 2]) {
    const request = { groupId: 'billing', protocolType: 'consumer', protocols }
    const { errorCode, protocolName, members } = await call(
      broker.address,
      'JoinGroup',
      version,
      request,
    )
    assert.deepEqual([errorCode, protocolName, `${members[0].metadata}`], [0, 'range', 'orders'])
  }
})
