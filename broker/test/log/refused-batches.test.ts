/** Goal: a batch behind a refused one neither overtakes it, nor ends its producer's epoch. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clock } from 'waymark/internal'
import { Broker } from '../../src/index.ts'
import { PartitionLog } from '../../src/log/partition-log.ts'
import { RefusedBatches } from '../../src/log/producers/refused-batches.ts'
import { ERROR, KafkaError } from '../../src/protocol/errors.ts'
import { allow, Guarded } from '../acls/support.ts'
import { batchBytes, type NewBatch, newBatch } from '../batches.ts'
import { call, create, send } from '../cluster/calls.ts'
import { valuesOf } from '../testing/support.ts'

const ORDERS = { name: 'orders', topicId: '' }

function batchOf(baseSequence: number, more: NewBatch = {}): NewBatch {
  return { producerId: 7, producerEpoch: 0, baseSequence, values: [`${baseSequence}`], ...more }
}

async function codeOf({ address }: Broker, batch: NewBatch, partition = 0): Promise<number> {
  return (await send(address, ORDERS, partition, batch)).errorCode
}

/** The first batch was refused, and its cause is gone. */
async function expectOrder(broker: Broker, partition = 0): Promise<void> {
  const codes: number[] = []
  for (const sequence of [1, 2, 0, 1, 2])
    codes.push(await codeOf(broker, batchOf(sequence), partition))
  const { NOT_LEADER_OR_FOLLOWER } = ERROR
  assert.deepEqual(codes, [NOT_LEADER_OR_FOLLOWER, NOT_LEADER_OR_FOLLOWER, 0, 0, 0])
  assert.deepEqual(await valuesOf(broker, 'orders'), ['0', '1', '2'])
}

test('a topic that is created between two batches', async () => {
  await using broker = await Broker.start()
  assert.equal(await codeOf(broker, batchOf(0)), ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  await create(broker.address, 'orders')
  await expectOrder(broker)
})

test('a partition that is added between two batches', async () => {
  await using broker = await Broker.start({ topics: { orders: {} } })
  assert.equal(await codeOf(broker, batchOf(0), 1), ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  const topics = [{ name: 'orders', count: 2, assignments: null }]
  await call(broker.address, 'CreatePartitions', 3, { topics })
  await expectOrder(broker, 1)
})

test('a right that is granted between two batches', async () => {
  await using guarded = await Guarded.start({ topics: { orders: {} } })
  assert.equal(await codeOf(guarded.broker, batchOf(0)), ERROR.TOPIC_AUTHORIZATION_FAILED)
  await guarded.grant(allow('WRITE', 'TOPIC', 'orders'))
  await expectOrder(guarded.broker)
})

test('a batch that is too large, and comes again in parts', async () => {
  const configs = { 'max.message.bytes': '100' }
  await using broker = await Broker.start({ topics: { orders: { configs } } })
  const large = batchOf(0, { values: ['x'.repeat(100)] })
  assert.equal(await codeOf(broker, large), ERROR.MESSAGE_TOO_LARGE)
  await expectOrder(broker)
})

test('a fault of a test that refuses a batch before its topic exists', async () => {
  await using broker = await Broker.start()
  broker.fault({ api: 'Produce', error: 'NOT_ENOUGH_REPLICAS' })
  assert.equal(await codeOf(broker, batchOf(0)), ERROR.NOT_ENOUGH_REPLICAS)
  await create(broker.address, 'orders')
  await expectOrder(broker)
})

test('a known producer is not out of order behind a batch that met an outage', async t => {
  const { NONE, NOT_LEADER_OR_FOLLOWER: RETRY, OUT_OF_ORDER_SEQUENCE_NUMBER: GAP } = ERROR
  const configs = { 'max.message.bytes': '100' }
  await using broker = await Broker.start({ topics: { orders: { configs } } })
  assert.equal(await codeOf(broker, batchOf(0)), NONE)
  const refuse = () => Promise.reject(new KafkaError(RETRY, 'another broker leads'))
  t.mock.method(PartitionLog.prototype, 'append', refuse, { times: 1 })
  const codes: number[] = []
  for (const sequence of [1, 2, 3, 1, 2, 4]) codes.push(await codeOf(broker, batchOf(sequence)))
  assert.deepEqual(codes, [RETRY, RETRY, RETRY, NONE, NONE, GAP])

  const large = batchOf(3, { values: ['x'.repeat(100)] })
  assert.equal(await codeOf(broker, large), ERROR.MESSAGE_TOO_LARGE)
  assert.equal(await codeOf(broker, batchOf(4)), GAP)
  assert.deepEqual(await valuesOf(broker, 'orders'), ['0', '1', '2'])
})

test('a broker that does not lead for a moment', async t => {
  await using broker = await Broker.start({ topics: { orders: {} } })
  const leaderOf = t.mock.method(broker.store, 'leaderOf', () => undefined)
  assert.equal(await codeOf(broker, batchOf(0)), ERROR.NOT_LEADER_OR_FOLLOWER)
  leaderOf.mock.restore()
  await expectOrder(broker)
})

function refuse(refused: RefusedBatches, batch: NewBatch, principal = 'alice', index = 0): void {
  refused.note(principal, 'orders', { index, records: [batchBytes(batch)] })
}

function isHeld(refused: RefusedBatches, batch: NewBatch, principal = 'alice'): boolean {
  return refused.holdsBack(principal, 'orders', 0, newBatch(batch))
}

test('only later batches of the same sender are held back, for a minute', t => {
  const refused = new RefusedBatches()
  refuse(refused, batchOf(2 ** 31 - 1))
  assert.equal(isHeld(refused, batchOf(1)), true)
  assert.equal(isHeld(refused, batchOf(1), 'bob'), false)
  assert.equal(isHeld(refused, batchOf(1, { producerId: 8 })), false)
  assert.equal(isHeld(refused, batchOf(1, { producerEpoch: 1 })), false)
  const later = clock.monotonicMs() + 60_000
  t.mock.method(clock, 'monotonicMs', () => later)
  assert.equal(isHeld(refused, batchOf(1)), false)
})

test('a first batch is not overtaken when other refusals have taken all room', () => {
  const refused = new RefusedBatches()
  for (let index = 0; index < 10_000; index++) refuse(refused, batchOf(0), 'bob', index)
  assert.equal(isHeld(refused, batchOf(1)), false)
  refuse(refused, batchOf(0))
  assert.equal(isHeld(refused, batchOf(1)), true)
  // There is no note of this producer alone.
  assert.equal(isHeld(refused, batchOf(1, { producerId: 8 })), true)
  assert.equal(isHeld(refused, batchOf(1), 'carol'), false)
})
