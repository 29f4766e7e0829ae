/**
 * Goal: a cluster keeps its promises when brokers are killed or stopped, leaders move, the bucket
 * fails or a majority is gone. Method: one cluster over a bucket that can hold its puts.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { RECORD_PUTS, TestBucket } from '../../../test/support/test-bucket.ts'
import { Broker, type BrokerCluster } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { joinRequest } from '../groups/fake-group.ts'
import { newProducerId } from '../model/calls.ts'
import { until, withClient } from '../support/wire-client.ts'
import {
  call,
  commit,
  committed,
  create,
  groupAt,
  leaderAt,
  listedBy,
  PATIENT,
  read,
  send,
  TIMEOUT,
} from './calls.ts'

const IDS = [1, 2, 3]

const bucket = new TestBucket()
let cluster: BrokerCluster
let addresses: string[]

before(async () => {
  cluster = await Broker.startCluster({ metastore: { objectStore: bucket }, uploadIntervalMs: 5 })
  addresses = cluster.addresses
})
after(() => cluster.close())

async function countOf(name: string): Promise<number> {
  return (await cluster.records(name, PATIENT)).length
}

test('after a kill a batch is recognised, and a group goes on as it was', TIMEOUT, async () => {
  const topic = await create(addresses[0], 'killed')
  const id = await cluster.leaderOf('killed', 0)
  const old = addresses[id - 1]
  const producerId = await withClient(old, newProducerId)
  const batch = { producerId, producerEpoch: 0, baseSequence: 0 }
  assert.deepEqual(await send(old, topic, 0, batch), { errorCode: 0, baseOffset: 0 })
  const groupId = await groupAt(cluster, id, 'killed')
  const join = joinRequest({ groupId, sessionTimeoutMs: 100_000 })
  const { memberId, generationId } = await call(old, 'JoinGroup', 3, join)
  const member = { groupId, memberId, generationId }
  await call(old, 'SyncGroup', 3, { ...member, assignments: [{ memberId }] })

  const held = cluster.fault({ api: 'ListGroups', until: new Promise(() => {}) })
  const unanswered = assert.rejects(call(old, 'ListGroups', 4, {}), /closed the connection/)
  await held.reached
  await cluster.kill(id)
  await unanswered
  held.end()
  await assert.rejects(listedBy(old), { code: 'ECONNREFUSED' })
  await assert.rejects(cluster.kill(id), { message: `broker ${id} does not run` })

  const leader = await leaderAt(cluster, 'killed')
  assert.deepEqual(
    await listedBy(leader),
    IDS.filter(other => other !== id),
  )
  assert.deepEqual(await send(leader, topic, 0, batch), { errorCode: 0, baseOffset: 0 })
  assert.equal(await countOf('killed'), 1)
  const coordinator = addresses[(await cluster.coordinatorOf(groupId)) - 1]
  assert.equal((await call(coordinator, 'Heartbeat', 3, member)).errorCode, ERROR.NONE)

  await cluster.restart(id)
  assert.deepEqual(await listedBy(old), IDS)
  assert.equal(await cluster.leaderOf('killed', 0), id)
})

test('a leader that moves during an upload answers with a timeout', TIMEOUT, async () => {
  const topic = await create(addresses[0], 'moved')
  const id = await cluster.leaderOf('moved', 0)
  const producer = { producerId: await withClient(addresses[0], newProducerId), producerEpoch: 0 }
  await send(addresses[id - 1], topic, 0, { ...producer, baseSequence: 0 })
  const second = { ...producer, baseSequence: 1 }
  const puts = bucket.hold({ method: 'put', ignoresAbort: true })
  const sending = send(addresses[id - 1], topic, 0, second)
  await puts.reached()
  // The broker has taken the batch when it has answered a request that came later.
  await read(addresses[id - 1], topic, 0)
  const store = cluster.storeOf(id)
  await store.transferLeadership(store.shardOf({ ...topic, partition: 0 }), (id % 3) + 1)
  puts.end()
  assert.equal((await sending).errorCode, ERROR.REQUEST_TIMED_OUT)
  assert.equal(await countOf('moved'), 1)
  await until('the batch is taken', async () => {
    return (await send(await leaderAt(cluster, 'moved'), topic, 0, second)).baseOffset === 1
  })
  assert.equal(await countOf('moved'), 2)
})

test('a rolling restart loses and repeats no record of a producer', TIMEOUT, async () => {
  await create(addresses[0], 'rolled', 3)
  const retry = { retries: 1000, initialRetryTime: 20, maxRetryTime: 100 }
  const kafka = new Kafka({ brokers: addresses, logLevel: logLevel.NOTHING, retry })
  const createPartitioner = Partitioners.DefaultPartitioner
  const producer = kafka.producer({ idempotent: true, createPartitioner, retry })
  await producer.connect()
  const sent: string[][] = [[], [], []]
  let isRolling = true
  const sending = (async () => {
    for (let i = 0; isRolling; i++) {
      const [partition, value] = [i % 3, String(i)]
      await producer.send({ topic: 'rolled', messages: [{ partition, value }] })
      sent[partition].push(value)
    }
  })()
  try {
    for (const id of IDS) {
      await cluster.stop(id)
      const count = sent[2].length
      await Promise.race([sending, until('it sends', async () => sent[2].length > count + 1)])
      await cluster.restart(id)
    }
  } finally {
    isRolling = false
    await sending.finally(() => producer.disconnect())
  }
  const records = await cluster.records('rolled', { ...PATIENT, encoding: 'utf8' })
  assert.deepEqual(
    records.map(({ value }) => value),
    sent.flat(),
  )
})

test('produce() writes each record once while its leader is killed', TIMEOUT, async () => {
  await cluster.produce('called', [{ value: 'a' }])
  const id = await cluster.leaderOf('called', 0)
  const puts = bucket.hold({ method: 'put', ignoresAbort: true })
  const producing = cluster.produce('called', [{ value: 'b' }])
  await puts.reached()
  const killing = cluster.kill(id)
  puts.end()
  await killing
  assert.deepEqual(await producing, [{ partition: 0, offset: 1 }])
  await cluster.restart(id)
  assert.equal(await countOf('called'), 2)
})

test('without a majority nothing is acknowledged, and nothing is lost', TIMEOUT, async () => {
  const topic = await create(addresses[0], 'alone')
  await cluster.produce('alone', [{ value: 'a' }])
  const id = await cluster.leaderOf('alone', 0)
  const others = IDS.filter(other => other !== id)
  await Promise.all(others.map(other => cluster.kill(other)))
  const store = cluster.storeOf(id)
  const isAcknowledged = send(addresses[id - 1], topic).then(
    ({ errorCode }) => errorCode === ERROR.NONE,
    () => false,
  )
  const shard = store.shardOf({ ...topic, partition: 0 })
  await until('it has stepped down', async () => store.leaderOf(shard) === undefined)
  // It cannot tell whether it is the one that is cut off.
  assert.deepEqual(await listedBy(addresses[id - 1]), IDS)

  await cluster.kill(id)
  assert.equal(await isAcknowledged, false)
  // The other two elect first, so the batch is dropped even if it was in this broker's log.
  for (const one of [...others, id]) await cluster.restart(one)
  const records = await cluster.records('alone', { ...PATIENT, encoding: 'utf8' })
  assert.deepEqual(
    records.map(({ value }) => value),
    ['a'],
  )
})

test('while the bucket fails writes time out, and reads and groups go on', TIMEOUT, async () => {
  const topic = await create(addresses[0], 'bucket')
  const id = await cluster.leaderOf('bucket', 0)
  const leader = addresses[id - 1]
  assert.equal((await send(leader, topic)).errorCode, ERROR.NONE)
  const group = await groupAt(cluster, id, 'bucket')

  const puts = bucket.hold({ method: 'put', ignoresAbort: true })
  try {
    const topics = [{ name: 'not-shipped', numPartitions: 1, replicationFactor: 1 }]
    const creating = call(leader, 'CreateTopics', 7, { topics })
    await puts.reached()
    assert.equal((await read(leader, topic, 0)).records.length, 1)
    assert.equal(await commit(leader, group, 'bucket', 1), ERROR.NONE)
    assert.deepEqual(await committed(leader, group, 'bucket'), { offset: 1 })
    assert.equal((await creating).topics[0].errorCode, ERROR.REQUEST_TIMED_OUT)
  } finally {
    puts.end()
  }
  bucket.fail(RECORD_PUTS)
  const { errorCode } = await send(leader, topic)
  bucket.heal()
  assert.equal(errorCode, ERROR.REQUEST_TIMED_OUT)
  assert.deepEqual(await send(leader, topic), { errorCode: 0, baseOffset: 1 })
})
