/**
 * Goal: a client that asks for `connections=N` sees the same N ids for an address in all responses,
 * unless its librdkafka would be confused by them.
 * Method: requests over the wire. clients/peers/connections.test.ts has the real producer.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { APIS, type ApiName, type RequestOf, type ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { complete, type Sketch } from '../../src/protocol/sketch.ts'
import { Aliases } from '../../src/requests/aliases.ts'
import { batchBytes } from '../batches.ts'
import { startBroker, startCluster, until } from '../support/kit.ts'
import { LogLines } from '../support/log-lines.ts'
import { WireClient } from '../support/wire-client.ts'
import { TIMEOUT } from './calls.ts'

const NEW = 'librdkafka 2.10.0'

function ask<N extends ApiName>(
  client: WireClient,
  name: N,
  version: number,
  sketch: Sketch<RequestOf<N>>,
): Promise<ResponseOf<N>> {
  return client.call(name, version, complete<RequestOf<N>>(APIS[name].request.fields, sketch))
}

async function connect(address: string, clientId: string, software = NEW): Promise<WireClient> {
  const client = Object.assign(await WireClient.connect(address), { clientId })
  const [clientSoftwareName, clientSoftwareVersion] = software.split(' ')
  await client.call('ApiVersions', 3, { clientSoftwareName, clientSoftwareVersion })
  return client
}

async function brokersFor(client: WireClient): Promise<ResponseOf<'Metadata'>['brokers']> {
  return (await ask(client, 'Metadata', 12, { topics: [] })).brokers
}

test('the partitions of both kinds of topic are spread over the same ids in every response', async () => {
  await using kit = await startBroker()
  await kit.createTopic('led', 8)
  await kit.createTopic('leaderless', 8, { 'waymark.leaderless': 'true' })
  using client = await connect(kit.broker.address, 'shop,connections=4')
  const brokers = await brokersFor(client)
  const ids = brokers.map(({ nodeId }) => nodeId)
  assert.equal(new Set(ids).size, 4)
  assert.ok(brokers.every(({ host, port }) => `${host}:${port}` === kit.broker.address))
  const described = await ask(client, 'DescribeCluster', 1, { endpointType: 1 })
  assert.deepEqual(
    described.brokers.map(({ brokerId }) => brokerId),
    ids,
  )
  for (const name of ['led', 'leaderless']) {
    const request = { topics: [{ name }], responsePartitionLimit: 100 }
    const metadata = await ask(client, 'Metadata', 12, request)
    assert.deepEqual(metadata.brokers, brokers)
    const leaders = metadata.topics[0].partitions.map(({ leaderId }) => leaderId)
    assert.deepEqual(leaders.toSorted(), [...ids, ...ids].sort())
    const page = await ask(client, 'DescribeTopicPartitions', 0, request)
    for (const { partitions } of [metadata.topics[0], page.topics[0]]) {
      assert.deepEqual(
        partitions.map(one => [one.leaderId, one.replicaNodes, one.isrNodes]),
        leaders.map(id => [id, [id], [id]]),
      )
    }
  }
})

test('only librdkafka 2.10 and later gets them, and the log says why another client does not', async () => {
  const logger = new LogLines()
  await using kit = await startBroker({ logger })
  for (const [clientId, software, count] of [
    ['connections=65', NEW, 1],
    ['connections=3', 'librdkafka 2.8.0', 1],
    ['connections=64', NEW, 64],
    ['connections=0', NEW, 1],
    ['connections=many', NEW, 1],
    ['max-connections=3', NEW, 1],
    ['connections=3', 'librdkafka 3.0.0', 3],
    ['connections=3', 'confluent-kafka-python 2.16.1-rdkafka-2.16.1', 3],
    ['connections=3', 'confluent-kafka-python 2.10.0-rdkafka-2.0.2', 1],
    ['connections=3', 'confluent-kafka-javascript 1.3.0-librdkafka-2.10.0', 3],
    ['connections=3', 'confluent-kafka-go 2.11.0', 3],
    ['connections=3', 'karafka v2.5.0-rdkafka-ruby-v0.22.0-librdkafka-v2.11.0', 3],
    ['connections=3', 'apache-kafka-java 4.1.0', 1],
  ] as const) {
    using client = await connect(kit.broker.address, clientId, software)
    assert.equal((await brokersFor(client)).length, count, `${clientId} of ${software}`)
  }
  const [limit, version] = logger.matching(/refused/) as { reason: string }[]
  assert.match(limit.reason, /is ignored: it must be from 1 to 64/)
  assert.match(version.reason, /is ignored: .* librdkafka 2.10/)
})

test('the version that a client names before its login counts afterwards', async () => {
  await using kit = await startBroker({ listeners: [{ sasl: ['PLAIN'] }], users: { al: 'secret' } })
  using client = await connect(kit.broker.address, 'connections=3')
  await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
  await client.call('SaslAuthenticate', 2, { authBytes: Buffer.from('\0al\0secret') })
  assert.equal((await brokersFor(client)).length, 3)
})

test('a refusal names the new leader by the id that Metadata has', TIMEOUT, async () => {
  await using kit = await startCluster()
  await kit.createTopic('orders', 12)
  using client = await connect(kit.cluster.addresses[0], 'connections=64')
  const records = [batchBytes({ timestamps: [Date.now()] })]
  const partitionData = Array.from({ length: 12 }, (_, index) => ({ index, records }))
  const request = { acks: -1, timeoutMs: 30_000, topicData: [{ name: 'orders', partitionData }] }
  await until('both agree, without an election between them', async () => {
    const { responses, nodeEndpoints } = await ask(client, 'Produce', 10, request)
    const { topics } = await ask(client, 'Metadata', 12, { topics: [{ name: 'orders' }] })
    const named = responses[0].partitionResponses
      .filter(({ errorCode }) => errorCode === ERROR.NOT_LEADER_OR_FOLLOWER)
      .map(({ index, currentLeader }) => ({ index, id: currentLeader?.leaderId ?? -1 }))
    const agrees = ({ index, id }: (typeof named)[number]): boolean =>
      topics[0].partitions[index].leaderId === id &&
      nodeEndpoints?.some(({ nodeId }) => nodeId === id) === true
    return named.some(({ id }) => id > 3) && named.every(agrees)
  })
})

test('an alias never takes the id of a broker or of another alias', () => {
  const brokers = [1, 2 ** 29 + 65, 2 ** 30 + 1].map((nodeId, port) => {
    return { nodeId, host: '', port, rack: null, isStateless: false }
  })
  const aliases = new Aliases(brokers, brokers, 4)
  const ports = new Map(aliases.brokers.map(({ nodeId, port }) => [nodeId, port]))
  assert.equal(ports.size, aliases.brokers.length)
  for (const { nodeId, port } of brokers) {
    for (const partition of [0, 1, 2, 3]) {
      assert.equal(ports.get(aliases.of(nodeId, '0000', partition)), port)
    }
  }
})
