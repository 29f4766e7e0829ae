/**
 * Goal: what the manual of a release has promised of the broker still holds. Each test is named
 * for the first release that gave its promise.
 * Method: brokers on a bucket that holds or fails puts, and whose time is moved. grace.test.ts and
 * configs.test.ts have the promises about old data and old configs.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { commit, committed, send } from '../cluster/calls.ts'
import { newProducerId } from '../model/calls.ts'
import { RECORD_OBJECTS, startBroker, type TestBucket } from '../support/kit.ts'
import { withClient } from '../support/wire-client.ts'
import { valuesOf } from '../testing/support.ts'
import { configure, describeTopics } from '../topic-calls.ts'
import { WireProducer } from '../transactions/calls.ts'
import { DAY_MS } from './expiry-workload.ts'

const TOPICS = { topics: { orders: {} } }
const HOUR_MS = DAY_MS / 24

/** Loses the broker's disk, and reads a broker that is restored from its bucket. */
async function afterRestore<T>(
  { broker, bucket }: { broker: Broker; bucket: TestBucket },
  read: (restored: Broker) => Promise<T>,
): Promise<T> {
  const from = { clusterId: broker.store.clusterId }
  await broker.store.close({ abrupt: true })
  const metastore = { dataDir: await temporaryDirectory(), objectStore: bucket, workers: 1 }
  try {
    await using restored = await Broker.restore({ metastore, from })
    return await read(restored)
  } finally {
    await rm(metastore.dataDir, { recursive: true })
  }
}

test('0.2.0: a producer is answered when the bucket has its records, and a crash keeps them', async () => {
  await using kit = await startBroker(TOPICS)
  const upload = kit.bucket.hold({ method: 'put', key: RECORD_OBJECTS })
  let isAnswered = false
  const producing = kit.produce('orders', { values: ['tea'] }).finally(() => {
    isAnswered = true
  })
  await upload.reached()
  assert.deepEqual([(await kit.fetch('orders')).highWatermark, isAnswered], [0, false])
  upload.end()
  assert.deepEqual(await producing, { errorCode: ERROR.NONE, baseOffset: 0 })
  await kit.restart()
  assert.deepEqual(await valuesOf(kit.broker, 'orders'), ['tea'])
})

test('0.2.0: a batch is served as it was made, and stored once if its producer is idempotent', async () => {
  await using kit = await startBroker(TOPICS)
  const producerId = await withClient(kit.broker.address, newProducerId)
  const batch = { timestamps: [Date.now()], producerId, producerEpoch: 0, baseSequence: 0 }
  for (let attempt = 0; attempt < 2; attempt++) {
    const answer = await send(kit.broker.address, { name: 'orders', topicId: '' }, 0, batch)
    assert.deepEqual(answer, { errorCode: ERROR.NONE, baseOffset: 0 })
    await kit.restart()
  }
  // The broker sets the offset and the leader's epoch, which come before the magic byte.
  const magicAt = 16
  const served = Buffer.concat((await kit.fetch('orders')).records)
  assert.deepEqual(served.subarray(magicAt), batchBytes(batch).subarray(magicAt))
})

test('0.2.0: records and offsets stay for 7 days by default, and then go', async () => {
  await using broker = await Broker.start({ topics: { orders: { records: [{ value: 'tea' }] } } })
  await commit(broker.address, 'kitchen', 'orders', 1)
  const state = async (): Promise<unknown[]> => [
    await valuesOf(broker, 'orders'),
    await committed(broker.address, 'kitchen', 'orders'),
  ]
  await broker.advanceTime(7 * DAY_MS - HOUR_MS)
  assert.deepEqual(await state(), [['tea'], { offset: 1 }])
  await broker.advanceTime(2 * HOUR_MS)
  assert.deepEqual(await state(), [[], { offset: -1 }])
})

test('0.3.0: the bucket alone has every acknowledged record, and every answered change', async () => {
  await using kit = await startBroker({ metastore: { tailIntervalMs: null } })
  await kit.createTopic('orders')
  await withClient(kit.broker.address, client => configure(client, 'orders', 'retention.ms', '-1'))
  for (const value of ['tea', 'coffee']) await kit.produce('orders', { values: [value] })
  const found = await afterRestore(kit, async restored => {
    const [{ configs }] = await withClient(restored.address, describeTopics)
    return [configs, await valuesOf(restored, 'orders')]
  })
  assert.deepEqual(found, [{ 'retention.ms': '-1' }, ['tea', 'coffee']])
})

test('0.3.0: advanceTime(0) compacts at once, and a tombstone stays for delete.retention.ms', async () => {
  const records = [
    { key: 'a', value: '1' },
    { key: 'a', value: null },
    { key: 'b', value: '2' },
  ]
  const configs = { 'cleanup.policy': 'compact' }
  await using broker = await Broker.start({ topics: { latest: { configs, records } } })
  const offsetsAfter = async (ms: number): Promise<number[]> => {
    await broker.advanceTime(ms)
    return (await broker.records('latest')).map(({ offset }) => offset)
  }
  assert.deepEqual(await offsetsAfter(0), [1, 2])
  assert.deepEqual(await offsetsAfter(DAY_MS - HOUR_MS), [1, 2])
  assert.deepEqual(await offsetsAfter(2 * HOUR_MS), [2])
})

test('0.3.0: a transaction shows its records and its offsets together, or neither', async () => {
  await using kit = await startBroker(TOPICS)
  const { broker } = kit
  using producer = await WireProducer.start(broker.address, 'cook')
  for (const [offset, isCommit] of [true, false].entries()) {
    await producer.write('orders', `dish ${offset}`)
    await producer.consume('kitchen', 'orders', offset)
    await producer.surely(() => producer.end(isCommit))
  }
  await kit.restart()
  await kit.broker.advanceTime(0)
  assert.deepEqual(await valuesOf(kit.broker, 'orders'), ['dish 0'])
  assert.deepEqual(await committed(kit.broker.address, 'kitchen', 'orders'), { offset: 0 })
})

test('0.4.0: offsets expire one by one, offsetsRetentionMs after their commits', async () => {
  const options = { topics: { old: {}, new: {} }, offsetsRetentionMs: 10 * HOUR_MS }
  await using kit = await startBroker(options)
  await commit(kit.broker.address, 'kitchen', 'old', 1)
  await kit.restart()
  const { broker } = kit
  await broker.advanceTime(6 * HOUR_MS)
  await commit(broker.address, 'kitchen', 'new', 2)
  await broker.advanceTime(6 * HOUR_MS)
  assert.deepEqual(await committed(broker.address, 'kitchen', 'old'), { offset: -1 })
  assert.deepEqual(await committed(broker.address, 'kitchen', 'new'), { offset: 2 })
})
