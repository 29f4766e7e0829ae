/**
 * Goal: a consumer that cannot follow a refusal is redirected to the leader (fetch-redirects.ts).
 * Method: wire consumers of six partitions, at one of three brokers with six shards.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Broker, type BrokerCluster } from '../../src/index.ts'
import { Logs } from '../../src/log/logs.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { Consumer, outcomesOf, type Response } from '../sessions/consumer.ts'
import { until } from '../support/wire-client.ts'
import { TIMEOUT } from './calls.ts'

const PARTITIONS = [0, 1, 2, 3, 4, 5]

let cluster: BrokerCluster
let leaders: number[]

before(async () => {
  const metastore = { shards: 6, cluster: { electionTimeoutMs: 3000 } }
  cluster = await Broker.startCluster({ metastore, topics: { a: { partitions: 6 } } })
  leaders = await Promise.all(PARTITIONS.map(partition => cluster.leaderOf('a', partition)))
})
after(() => cluster.close())

const ledBy = (id: number): number[] => PARTITIONS.filter(partition => leaders[partition] === id)

function assign(consumer: Consumer, partitions: number[]): Consumer {
  consumer.positions.set('a', new Map(partitions.map(partition => [partition, 0])))
  return consumer
}

function verdictsOf(response: Response): string[] {
  return Array.from(outcomesOf(response).values(), ({ errorCode, preferredReadReplica }) => {
    if (errorCode === ERROR.NOT_LEADER_OR_FOLLOWER) return 'refused'
    assert.equal(errorCode, ERROR.NONE)
    return preferredReadReplica < 0 ? 'served' : `to ${preferredReadReplica}`
  })
}

test('a consumer that repeats a refused fetch is redirected', TIMEOUT, async () => {
  using consumer = await Consumer.connect(cluster.addresses[0])
  const fetchFrom = async (...ids: number[]): Promise<string[]> => {
    const partitions = ids.map(id => ledBy(id)[0])
    return verdictsOf(await assign(consumer, partitions).send({ sessionEpoch: 0 }))
  }
  assert.deepEqual(await fetchFrom(1, 2), ['served', 'refused'])
  assert.deepEqual(await fetchFrom(1, 3), ['served', 'refused'])
  assert.deepEqual(await fetchFrom(1, 2, 3), ['served', 'to 2', 'to 3'])
  // A client that ignores the redirect gets the error again.
  assert.deepEqual(await fetchFrom(1, 2, 3), ['served', 'refused', 'refused'])
  // Without a rack, kafkajs finds the leader by itself.
  consumer.version = 11
  assert.deepEqual(await fetchFrom(1, 2, 3), ['served', 'refused', 'refused'])
})

test('a stopping broker redirects all partitions of waiting and new fetches', TIMEOUT, async t => {
  const connect = async () => assign(await Consumer.connect(cluster.addresses[0]), ledBy(1))
  using waiting = await connect()
  using late = await connect()
  await Promise.all([waiting.settle(), late.settle()])
  const { mock } = t.mock.method(Logs.prototype, 'get')
  const polls = [waiting.poll({ minBytes: 1, maxWaitMs: 60_000 })]
  await until('the fetch reads', () => mock.callCount() > 0)
  const { close } = Logs.prototype
  t.mock.method(Logs.prototype, 'close', async function (this: Logs) {
    await close.call(this)
    polls.push(late.poll())
  })

  await cluster.stop(1)
  await Promise.all(polls)
  for (const { sent } of [waiting, late]) assert.match(verdictsOf(sent).join(), /^to [23],to [23]$/)
})
