/**
 * Goal: in a cluster, a client is told only the addresses of its own listener, and all brokers agree
 * on the users.
 * Method: three brokers with a plain listener and a guarded one.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { type Advertised, brokersOf } from '../../src/cluster/brokers.ts'
import { Broker } from '../../src/index.ts'
import { APIS, type ApiName, type RequestOf, type ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { complete, type Sketch } from '../../src/protocol/sketch.ts'
import { batchBytes } from '../batches.ts'
import type { Login } from '../support/login.ts'
import { until, WireClient } from '../support/wire-client.ts'
import { CERTIFICATES } from './certificates.ts'
import { alter, deletionOf, expectOpen, expectServed, sasl, storeUser, USERS } from './support.ts'

const { caFile, broker: tls } = CERTIFICATES
const cluster = await Broker.startCluster({
  listeners: [
    {},
    { name: 'outside', advertise: { host: 'localhost' }, tls, sasl: ['SCRAM-SHA-256'] },
  ],
  users: USERS,
  topics: { tea: {} },
  // A busy machine must not move the leaders.
  metastore: { cluster: { electionTimeoutMs: 1500 } },
})
after(() => cluster.close())
const outside = cluster.addressesOf('outside')
/** The name localhost may lead to IPv6 first. */
const reached = outside.map(address => address.replace('localhost', '127.0.0.1'))

function ask<N extends ApiName>(
  client: WireClient,
  name: N,
  version: number,
  sketch: Sketch<RequestOf<N>>,
): Promise<ResponseOf<N>> {
  return client.call(name, version, complete<RequestOf<N>>(APIS[name].request.fields, sketch))
}

function addressesIn(nodes: readonly { host: string; port: number }[] = []): string[] {
  return nodes.map(({ host, port }) => `${host}:${port}`)
}

const WAYS: [name: string, told: string[], at: string[], login: Login][] = [
  ['PLAINTEXT', cluster.addresses, cluster.addresses, {}],
  ['outside', outside, reached, { caFile, sasl: sasl() }],
]
for (const [name, told, at, login] of WAYS) {
  test(`all answers by the listener ${name} have its addresses`, async () => {
    const leader = await cluster.leaderOf('tea', 0)
    using client = await WireClient.connect(at[leader % 3], login)
    const metadata = await ask(client, 'Metadata', 12, { topics: null })
    assert.deepEqual(addressesIn(metadata.brokers), told)
    const described = await ask(client, 'DescribeCluster', 1, {})
    assert.deepEqual(addressesIn(described.brokers), told)
    for (const keyType of [0, 1]) {
      const found = await ask(client, 'FindCoordinator', 3, { key: 'a', keyType })
      assert.deepEqual(addressesIn([found]), [told[found.nodeId - 1]])
    }
    const partitionData = [{ index: 0, records: [batchBytes()] }]
    const topicData = [{ name: 'tea', partitionData }]
    const produced = await ask(client, 'Produce', 10, { acks: -1, topicData })
    assert.deepEqual(addressesIn(produced.nodeEndpoints), [told[leader - 1]])
    const [{ topicId }] = metadata.topics
    const partitions = [{ partition: 0, currentLeaderEpoch: -1 }]
    const topics = [{ topicId, partitions }]
    const fetched = await ask(client, 'Fetch', 16, { sessionEpoch: -1, topics })
    assert.deepEqual(addressesIn(fetched.nodeEndpoints), [told[leader - 1]])
    cluster.fault({ api: 'Metadata', error: 'LEADER_NOT_AVAILABLE' })
    const refused = await ask(client, 'Metadata', 12, { topics: null })
    assert.deepEqual(addressesIn(refused.brokers), told)
  })
}

test('a broker without the listener of a client is left out', () => {
  const nodes = new Map<number, Advertised>([
    [2, { host: 'old', port: 2 }],
    [3, { host: 'a', port: 3, listeners: [{ name: 'SSL', host: 'b', port: 4 }] }],
  ])
  const members = () => [1, 2, 3].map(nodeId => ({ nodeId, isConnected: true }))
  const listeners = ['PLAINTEXT', 'SSL'].map(name => ({ name, host: name, port: 1 }))
  const member = { store: { members }, topics: { nodes }, nodeId: 1, advertised: { listeners } }
  const told = (listener: string): string[] => addressesIn(brokersOf(member as never, listener))
  assert.deepEqual(told('PLAINTEXT'), ['PLAINTEXT:1', 'old:2'])
  assert.deepEqual(told('SSL'), ['SSL:1', 'b:4'])
})

/** Stores a user by the first broker, and connects to each when it knows that user. */
async function connectAs(name: string, admin: WireClient): Promise<WireClient[]> {
  const login = { caFile, sasl: sasl('SCRAM-SHA-256', name) }
  await storeUser(admin, login.sasl)
  const clients: WireClient[] = []
  for (const address of reached) {
    await until(`${address} knows ${name}`, () =>
      WireClient.connect(address, login).then(
        client => clients.push(client) > 0,
        () => false,
      ),
    )
  }
  return clients
}

test('each broker learns of a new user, and closes the connections of a deleted one', async () => {
  using admin = await WireClient.connect(cluster.addresses[0])
  const clients = await connectAs('bob', admin)
  const deletions = [deletionOf(sasl('SCRAM-SHA-256', 'bob'))]
  assert.deepEqual(await alter(admin, { deletions }), { bob: ERROR.NONE })
  for (const client of clients) {
    await until('the connection is closed', () =>
      expectOpen(client).then(
        () => false,
        () => true,
      ),
    )
  }
})

test('a broker that starts knows the users at once, and one that is cut off keeps them', async () => {
  using admin = await WireClient.connect(cluster.addresses[0])
  const login = { caFile, sasl: sasl('SCRAM-SHA-256', 'carol') }
  await cluster.stop(3)
  await storeUser(admin, login.sasl)
  await cluster.restart(3)
  ;(await WireClient.connect(reached[2], login)).close()
  await Promise.all([cluster.kill(1), cluster.kill(2)])
  using client = await WireClient.connect(reached[2], login)
  assert.equal((await ask(client, 'DescribeCluster', 1, {})).errorCode, ERROR.NONE)
  const wrong = { caFile, sasl: { ...login.sasl, password: 'wrong' } }
  await assert.rejects(expectServed(reached[2], wrong), /error 58/)
})
