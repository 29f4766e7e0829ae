/**
 * Goal: a reassignment reads back, and one that is refused changes nothing.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { call, createWith, partitionsAt, reassign } from '../cluster/calls.ts'
import { Scene } from '../replica/scene.ts'

let broker: Broker
before(async () => {
  broker = await Broker.start()
})
after(() => broker.close())

async function replicasOf(name: string, { address } = broker): Promise<string[]> {
  return (await partitionsAt(address, name)).map(({ replicaNodes }) => replicaNodes.join())
}

async function grow(name: string, count: number, lists?: number[][]): Promise<number> {
  const assignments = lists?.map(brokerIds => ({ brokerIds })) ?? null
  const topics = [{ name, count, assignments }]
  return (await call(broker.address, 'CreatePartitions', 3, { topics })).results[0].errorCode
}

test('ids of no broker stand in for the brokers that are lacking, up to 16', async () => {
  await createWith(broker.address, 'three', 1, 3)
  const [{ replicaNodes, isrNodes, offlineReplicas }] = await partitionsAt(broker.address, 'three')
  assert.deepEqual([replicaNodes, isrNodes, offlineReplicas], [[1, 2, 3], [1], [2, 3]])
  assert.equal(await grow('three', 2, [[1, 2, 4]]), ERROR.INVALID_REPLICA_ASSIGNMENT)
  assert.equal(await grow('three', 2, [[1, 3, 2]]), ERROR.NONE)
  assert.deepEqual(await replicasOf('three'), ['1,2,3', '1,3,2'])
  await createWith(broker.address, 'most', 1, 32_767)
  assert.equal((await partitionsAt(broker.address, 'most'))[0].replicaNodes.length, 16)
})

test('a factor changes when all partitions have it, and added ones get it', async () => {
  await createWith(broker.address, 'lower', 2, 3)
  assert.deepEqual(await reassign(broker.address, 'lower', [[1, 3]]), [0])
  assert.deepEqual(await replicasOf('lower'), ['1,3', '1,2,3'])
  await reassign(broker.address, 'lower', [undefined, [2, 1]])
  await grow('lower', 3)
  assert.deepEqual(await replicasOf('lower'), ['1,3', '2,1', '1,2'])
})

test('each partition is judged by itself', async () => {
  await createWith(broker.address, 'judged', 6, 2)
  const { INVALID_REPLICA_ASSIGNMENT: WRONG, UNKNOWN_TOPIC_OR_PARTITION: UNKNOWN } = ERROR
  const lists = [[], [1, 1], [1, 3], [-1], null, [1], [1]]
  const codes = [WRONG, WRONG, WRONG, WRONG, ERROR.NO_REASSIGNMENT_IN_PROGRESS, 0, UNKNOWN]
  assert.deepEqual(await reassign(broker.address, 'judged', lists), codes)
  assert.deepEqual(await reassign(broker.address, 'missing', [[1]]), [UNKNOWN])
  const fixed = await reassign(broker.address, 'judged', [[1], [2, 1]], false)
  assert.deepEqual(fixed, [ERROR.INVALID_REPLICATION_FACTOR, 0])
  assert.deepEqual(await replicasOf('judged'), ['1,2', '2,1', '1,2', '1,2', '1,2', '1'])
})

test('a topic with more replicas than its row takes changes its factor as a whole', async () => {
  await createWith(broker.address, 'wide', 6000, 3)
  const all = Array.from({ length: 6000 }, () => [1, 2])
  const refused = await reassign(broker.address, 'wide', all.slice(1))
  assert.deepEqual(new Set(refused), new Set([ERROR.POLICY_VIOLATION]))
  assert.deepEqual(new Set(await replicasOf('wide')), new Set(['1,2,3']))
  assert.deepEqual(new Set(await reassign(broker.address, 'wide', all)), new Set([0]))
  assert.deepEqual(new Set(await replicasOf('wide')), new Set(['1,2']))
})

test('the bucket has a reassignment when it is answered; a read replica makes none', async () => {
  await using scene = await Scene.start()
  const { address } = scene.source.broker
  await createWith(address, 'orders', 2, 3)
  await reassign(address, 'orders', [[1, 3], [2]])
  const { broker: replica } = await scene.startReplica()
  assert.deepEqual(await reassign(replica.address, 'orders', [[1]]), [ERROR.POLICY_VIOLATION])
  // A member takes the place of an id that is none.
  assert.deepEqual(await replicasOf('orders', replica), ['1,3', '1'])
})
