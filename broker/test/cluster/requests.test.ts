/**
 * Goal: any broker of a cluster gives right answers, at once after another has changed a topic.
 * Method: one cluster; requests go to chosen brokers, sooner than their copies follow by themselves.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Broker, type BrokerCluster } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { deleteTopic, fetch, newProducerId, produce, type Topic } from '../model/calls.ts'
import { pauseAtRandom } from '../support/random-pauses.ts'
import { until, withClient } from '../support/wire-client.ts'
import {
  call,
  commit,
  committed,
  create,
  endOf,
  groupAt,
  PATIENT,
  read,
  send,
  TIMEOUT,
} from './calls.ts'

pauseAtRandom()

const IDS = [1, 2, 3]
const WEEK_MS = 7 * 86_400_000

let cluster: BrokerCluster
let addresses: string[]

before(async () => {
  const records = ['a', 'b', 'c'].map(value => ({ value }))
  cluster = await Broker.startCluster({ topics: { first: { partitions: 3, records } } })
  addresses = cluster.addresses
})
after(() => cluster.close())

/** Unlike cluster.leaderOf(), this does not bring the copies of the registry up to date. */
function leaderOf({ topicId }: Topic, partition = 0): { address: string; other: string } {
  const store = cluster.storeOf(1)
  const id = store.leaderOf(store.shardOf({ topicId, partition }))?.nodeId ?? 0
  return { address: addresses[id - 1], other: addresses[id % 3] }
}

/** Creates a topic at broker 1. @returns a partition that another broker leads */
async function createElsewhere(name: string): Promise<[Topic, partition: number, leader: string]> {
  const topic = await create(addresses[0], name, 3)
  const partition = [0, 1, 2].findIndex(i => leaderOf(topic, i).address !== addresses[0])
  return [topic, partition, leaderOf(topic, partition).address]
}

test('each broker names all brokers, and the same leaders and coordinators', TIMEOUT, async () => {
  const leaders = await Promise.all([0, 1, 2].map(i => cluster.leaderOf('first', i)))
  assert.deepEqual(leaders.toSorted(), IDS)
  const coordinator = await cluster.coordinatorOf('group')
  const addressOf = ({ host, port }: { host: string; port: number }): string => `${host}:${port}`
  for (const address of addresses) {
    const { brokers, topics } = await call(address, 'Metadata', 12, { topics: [{ name: 'first' }] })
    assert.deepEqual(brokers.map(addressOf), addresses)
    assert.deepEqual(
      topics[0].partitions.map(({ leaderId }) => leaderId),
      leaders,
    )
    const described = await call(address, 'DescribeCluster', 1, { endpointType: 1 })
    assert.deepEqual(described.brokers.map(addressOf), addresses)
    const found = await call(address, 'FindCoordinator', 3, { key: 'group' })
    assert.deepEqual([found.nodeId, addressOf(found)], [coordinator, addresses[coordinator - 1]])
  }
})

test('any broker creates, enlarges and deletes topics', TIMEOUT, async () => {
  for (const [i, address] of addresses.entries()) {
    const [second, third] = [addresses[(i + 1) % 3], addresses[(i + 2) % 3]]
    const topic = await create(address, `changed-${i}`)
    const grown = { topics: [{ name: topic.name, count: 2, assignments: null }] }
    assert.equal((await call(second, 'CreatePartitions', 3, grown)).results[0].errorCode, 0)
    assert.deepEqual(await send(leaderOf(topic, 1).address, topic, 1), {
      errorCode: ERROR.NONE,
      baseOffset: 0,
    })
    await withClient(third, client => deleteTopic(client, topic))
    const request = { topics: [{ name: topic.name }], allowAutoTopicCreation: false }
    const { topics } = await call(address, 'Metadata', 12, request)
    assert.equal(topics[0].errorCode, ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  }
})

test('a new topic takes batches at once, and in their order', TIMEOUT, async () => {
  const producerId = await withClient(addresses[0], newProducerId)
  const [topic, partition, leader] = await createElsewhere('new')
  const sequences = [0, 1, 2, 3, 4]
  const outcomes = await withClient(leader, client =>
    Promise.all(
      sequences.map(baseSequence => {
        const bytes = batchBytes({ producerId, producerEpoch: 0, baseSequence })
        return produce(client, 9, [{ topic, partition, bytes }])
      }),
    ),
  )
  assert.deepEqual(
    outcomes.map(([{ baseOffset }]) => baseOffset),
    sequences,
  )
})

test(
  'a new topic can be fetched at once, and one that is not there is unknown',
  TIMEOUT,
  async () => {
    const [topic, partition, leader] = await createElsewhere('fetched')
    assert.equal((await read(leader, topic, 0, partition)).errorCode, ERROR.NONE)
    const none = { name: 'none', topicId: crypto.randomUUID() }
    assert.equal((await read(leader, none, 0)).errorCode, ERROR.UNKNOWN_TOPIC_ID)
    assert.equal((await send(leader, none)).errorCode, ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  },
)

test('a topic that was created again is not taken for the old one', TIMEOUT, async () => {
  const group = await groupAt(cluster, 2, 'again')
  let topic = await create(addresses[0], 'again')
  const createAgain = async (): Promise<void> => {
    await withClient(addresses[0], client => deleteTopic(client, topic))
    topic = await create(addresses[0], 'again')
  }
  assert.equal(await commit(addresses[1], group, 'again', 5), ERROR.NONE)
  await createAgain()
  assert.equal(await commit(addresses[1], group, 'again', 7), ERROR.NONE)
  await cluster.leaderOf('again', 0)
  assert.deepEqual(await committed(addresses[1], group, 'again'), { offset: 7 })
  await createAgain()
  assert.deepEqual(await committed(addresses[1], group, 'again'), { offset: -1 })
  await cluster.produce('again', [{ value: 'old' }])
  await createAgain()
  assert.deepEqual(await endOf(leaderOf(topic).address, 'again'), { errorCode: 0, offset: 0 })
})

test(
  'a broker learns of a config and of a deletion without a request for it',
  TIMEOUT,
  async () => {
    const [topic, partition, leader] = await createElsewhere('polled')
    assert.equal((await send(leader, topic, partition)).errorCode, ERROR.NONE)
    const configs = [{ name: 'max.message.bytes', value: '10' }]
    const resources = [{ resourceType: 2, resourceName: 'polled', configs }]
    await call(addresses[0], 'AlterConfigs', 2, { resources })
    await until('the limit holds', async () => {
      return (await send(leader, topic, partition)).errorCode === ERROR.MESSAGE_TOO_LARGE
    })
    const { highWatermark: offset } = await read(leader, topic, 0, partition)
    const waiting = withClient(leader, client =>
      fetch(client, 11, [{ topic, partition, offset }], { maxWaitMs: 1_000_000 }),
    )
    await read(leader, topic, 0, partition)
    await withClient(addresses[0], client => deleteTopic(client, topic))
    assert.equal((await waiting)[0].errorCode, ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  },
)

test('a broker that does not lead names the one that does', TIMEOUT, async () => {
  const topic = await create(addresses[0], 'named')
  const { address, other } = leaderOf(topic)
  const { topics } = await call(other, 'Metadata', 12, { topics: [{ name: 'named' }] })
  const { leaderId, leaderEpoch } = topics[0].partitions[0]
  const port = Number(address.split(':')[1])
  const endpoints = [{ nodeId: leaderId, host: '127.0.0.1', port, rack: null }]

  const topicData = [{ name: 'named', partitionData: [{ index: 0, records: [batchBytes()] }] }]
  const produced = await call(other, 'Produce', 10, { acks: -1, topicData })
  const wanted = [{ topicId: topic.topicId, partitions: [{ partition: 0 }] }]
  const fetched = await call(other, 'Fetch', 16, { topics: wanted })
  for (const [{ nodeEndpoints }, { errorCode, currentLeader }] of [
    [produced, produced.responses[0].partitionResponses[0]],
    [fetched, fetched.responses[0].partitions[0]],
  ] as const) {
    assert.equal(errorCode, ERROR.NOT_LEADER_OR_FOLLOWER)
    assert.deepEqual([currentLeader, nodeEndpoints], [{ leaderId, leaderEpoch }, endpoints])
  }
})

test('brokers give out different producer ids', TIMEOUT, async () => {
  const ids = await Promise.all(
    [...addresses, ...addresses].map(at => withClient(at, newProducerId)),
  )
  assert.equal(new Set(ids).size, 6)
})

test('the calls for tests reach the partitions and groups of all brokers', TIMEOUT, async () => {
  const values = async (): Promise<unknown[]> =>
    (await cluster.records('first', { ...PATIENT, encoding: 'utf8' })).map(({ value }) => value)
  assert.deepEqual(await values(), ['a', 'b', 'c'])
  // Calls that are not awaited keep their order.
  const calls = [['d', 'e', 'f'], ['g']].map(all => all.map(value => ({ value })))
  await Promise.all(calls.map(records => cluster.produce('first', records)))
  assert.deepEqual(await values(), ['a', 'd', 'g', 'b', 'e', 'c', 'f'])

  await cluster.produce('consumed', [{ value: 'a' }])
  const groups = await Promise.all(IDS.map(id => groupAt(cluster, id, 'consumers')))
  for (const [i, group] of groups.entries()) {
    await assert.rejects(cluster.consumed(group, 'consumed', { timeoutMs: 0 }), {
      code: 'UNAVAILABLE',
    })
    await commit(addresses[i], group, 'consumed', 1)
    await cluster.consumed(group, 'consumed', PATIENT)
  }

  await cluster.advanceTime(WEEK_MS + 60_000)
  assert.deepEqual(await values(), [])
  for (const [i, group] of groups.entries()) {
    assert.deepEqual(await committed(addresses[i], group, 'consumed'), { offset: -1 })
  }
})

test('a fault counts the requests of all brokers together', TIMEOUT, async () => {
  const fault = cluster.fault({ api: 'ListGroups', error: 'COORDINATOR_NOT_AVAILABLE', times: 2 })
  const codes = []
  for (const address of addresses) codes.push((await call(address, 'ListGroups', 4, {})).errorCode)
  assert.deepEqual(codes, [ERROR.COORDINATOR_NOT_AVAILABLE, ERROR.COORDINATOR_NOT_AVAILABLE, 0])
  await fault.done
})

test('wrong arguments are named', TIMEOUT, async () => {
  const refused = (message: RegExp): object => ({ code: 'INVALID_REQUEST', message })
  await assert.rejects(cluster.kill(4), refused(/^id must be an integer from 1 to 3, not 4$/))
  await assert.rejects(cluster.restart(0), refused(/^id must be/))
  await assert.rejects(cluster.leaderOf('none', 0), refused(/^there is no topic none/))
  await assert.rejects(cluster.leaderOf('first', 3), refused(/last partition is 2$/))
  await assert.rejects(cluster.coordinatorOf(''), refused(/^group must be/))
})
