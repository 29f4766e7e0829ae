/**
 * Goal: any broker appends to a leaderless topic, once and in each producer's order, and answers
 * only when a restore would find the batch.
 * Method: requests over the wire, and a bucket that holds calls. The metastore tells what is stored.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { clock } from 'waymark/internal'
import { RECORD_GETS, RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import type { Broker } from '../../src/index.ts'
import { Shedder } from '../../src/log/upload/shedder.ts'
import { UploadInterval } from '../../src/log/upload/upload-interval.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { codesIn } from '../acls/support.ts'
import { batchBytes, type NewBatch } from '../batches.ts'
import { stopTime } from '../logins/stopped-time.ts'
import { Scrape } from '../metrics/scrape.ts'
import { call, QUIET, startBroker, startCluster, until } from '../support/kit.ts'
import { deleteTopic } from '../support/wire-client.ts'
import { newProducerId } from '../support/wire-records.ts'
import { endOf, LEADERLESS, placeOf, send } from './support.ts'

const TAIL_PUTS = { method: 'put', key: /\/tail\// } as const
const NO_TAIL = { ...LEADERLESS, 'waymark.leaderless.await.tail': 'false' }
const topics = { t: { configs: LEADERLESS } }

async function memoryOf(broker: Broker): Promise<number> {
  return (await Scrape.of(broker)).sum('memory_bytes', { share: 'produce' })
}

/** As an idempotent producer does, it sends a batch again after an election. */
async function sendPatiently(address: string, batch: NewBatch): Promise<[number, number]> {
  let answer: [number, number] = [ERROR.REQUEST_TIMED_OUT, -1]
  await until('the batch has an outcome', async () => {
    answer = await send(address, batch)
    return answer[0] !== ERROR.REQUEST_TIMED_OUT
  })
  return answer
}

test('every broker appends, and knows the sequences that the others have taken', async () => {
  await using kit = await startCluster({ topics })
  const { addresses } = kit.cluster
  const producerId = await newProducerId(addresses[0])
  const sendAt = (i: number, baseSequence: number): Promise<[number, number]> =>
    sendPatiently(addresses[i % 3], { producerId, producerEpoch: 0, baseSequence })
  assert.deepEqual(await sendAt(1, 1), [ERROR.NOT_ENOUGH_REPLICAS, -1])
  for (let i = 0; i < 9; i++) assert.deepEqual(await sendAt(i, i), [0, i])
  // The store remembers five batches, and older ones are searched for.
  for (const i of [8, 5, 0]) assert.deepEqual(await sendAt(i + 1, i), [0, i])
  assert.deepEqual(await sendAt(2, 9), [0, 9])
  const request = { topics: [{ name: 't', partitionIndexes: [0] }] }
  await until('the producer is described', async () => {
    const [{ partitions }] = (await call(addresses[0], 'DescribeProducers', 0, request)).topics
    const [{ errorCode, activeProducers }] = partitions
    if (errorCode !== ERROR.NONE) return false
    const described = activeProducers?.map(one => [one.producerId, one.lastSequence])
    assert.deepEqual(described, [[producerId, 9]])
    return true
  })
})

test('an object has no offsets, and its uploader reads it from the cache', async () => {
  await using kit = await startBroker({ topics })
  const batch = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
  assert.deepEqual(await send(kit.broker.address, batch), [0, 0])
  assert.deepEqual(await send(kit.broker.address, batch), [0, 0])
  assert.equal(kit.bucket.count(RECORD_GETS), 0)
  const [key] = kit.bucket.keysOf(RECORD_PUTS)
  assert.equal(Buffer.from((await kit.bucket.get(key)) ?? []).readBigInt64BE(0), -1n)
})

test('a batch waits for its tail, unless its topic opts out', async () => {
  const both = { ...topics, quick: { configs: NO_TAIL } }
  await using kit = await startBroker({ topics: both, metastore: QUIET })
  const { address } = kit.broker
  await Promise.all([send(address), send(address, {}, 'quick')])
  const tails = kit.bucket.hold(TAIL_PUTS)
  let isAnswered = false
  const sending = send(address).finally(() => {
    isAnswered = true
  })
  await until('a tail is held, or the answer has come', () => tails.count > 0 || isAnswered)
  assert.deepEqual(await send(address, {}, 'quick'), [0, 1])
  assert.equal(isAnswered, false)
  tails.end()
  assert.deepEqual(await sending, [0, 1])
})

test('no batch is committed before the bucket has its topic', async () => {
  await using kit = await startBroker({ topicDefaults: NO_TAIL, metastore: QUIET })
  const { address } = kit.broker
  await send(address, {}, await autoCreated('first'))
  const tails = kit.bucket.hold(TAIL_PUTS)
  let isAnswered = false
  const sending = send(address, {}, await autoCreated('t')).finally(() => {
    isAnswered = true
  })
  await until('its upload has begun', () => new Set(kit.bucket.keysOf(RECORD_PUTS)).size === 2)
  await until('a tail is held, or the answer has come', () => tails.count > 0 || isAnswered)
  assert.deepEqual([await endOf(kit.broker, 't'), isAnswered], [0, false])
  tails.end()
  assert.deepEqual(await sending, [0, 0])

  async function autoCreated(name: string): Promise<string> {
    await call(address, 'Metadata', 12, { topics: [{ name }], allowAutoTopicCreation: true })
    return name
  }
})

test('a batch of a deleted topic does not reach its successor', async () => {
  await using kit = await startBroker({ topics })
  const { address } = kit.broker
  const batch = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
  assert.deepEqual(await send(address, batch), [0, 0])
  const upload = kit.bucket.hold(RECORD_PUTS)
  const late = send(address)
  await upload.reached()
  await deleteTopic(address, 't')
  await kit.createTopic('t', 1, LEADERLESS)
  upload.end()
  assert.deepEqual(await late, [ERROR.UNKNOWN_TOPIC_OR_PARTITION, -1])
  assert.deepEqual(await send(address, batch), [0, 0])
  assert.equal(await endOf(kit.broker, 't'), 1)
})

test('a batch with an impossible producer fails alone', async () => {
  await using kit = await startBroker({ topics })
  const bad = { producerId: 7, producerEpoch: -2, baseSequence: 0 }
  assert.deepEqual(await send(kit.broker.address, bad), [ERROR.INVALID_RECORD, -1])
  assert.equal(kit.bucket.count(RECORD_PUTS), 0)
})

test('close() commits and answers the batches that still gather', async t => {
  await using kit = await startBroker({ topics, uploadIntervalMs: 60_000, closeTimeoutMs: 60_000 })
  const place = await placeOf(kit.broker.address, 't')
  const admit = t.mock.method(Shedder.prototype, 'admit')
  const sending = send(kit.broker.address)
  await until('the request is taken', () => admit.mock.callCount() > 0)
  await kit.broker.close()
  assert.deepEqual(await sending, [0, 0])
  await kit.restart()
  assert.equal((await kit.broker.store.getOffsets(place)).nextOffset, 1)
})

test('an object counts in the memory of Produce requests, and in the metrics', async () => {
  await using kit = await startBroker({ topics })
  const upload = kit.bucket.hold(RECORD_PUTS)
  const sending = send(kit.broker.address, { value: Buffer.alloc(100_000) })
  await upload.reached()
  assert.ok((await memoryOf(kit.broker)) >= 200_000)
  upload.end()
  await sending
  await until('the memory is free', async () => (await memoryOf(kit.broker)) === 0)
  const scrape = await Scrape.of(kit.broker)
  assert.equal(scrape.sum('received_records_total', { topic: 't' }), 1)
  assert.equal(scrape.sum('bucket_requests_total', { purpose: 'produce' }), 1)
  const steps = scrape.by('step', 'write_step_duration_seconds_count')
  assert.deepEqual(steps, { seal: 1, upload: 1, ship: 1, commit: 1 })
})

test('a leaderless object is not uploaded while it must yield to a throttled one', async t => {
  await using kit = await startBroker({ topics })
  const { mock } = t.mock.method(UploadInterval.prototype, 'mustYield', () => true)
  const sending = send(kit.broker.address)
  const puts = (): number => kit.bucket.count(RECORD_PUTS)
  await until('it has asked again, or is uploaded', () => mock.callCount() > 2 || puts() > 0)
  assert.equal(puts(), 0)
  mock.restore()
  assert.deepEqual(await sending, [0, 0])
})

/** An upload of the topic `first` hangs, and a request begins with the topic `other`. */
async function expectRefusedWholly(t: TestContext, first: string, other: string): Promise<void> {
  await using kit = await startBroker({ topics: { ...topics, led: {} }, metastore: QUIET })
  const { address } = kit.broker
  // The window keeps its first size, and no upload counts as late.
  stopTime(t, 1000)
  await Promise.all([send(address), send(address, {}, 'led')])
  const upload = kit.bucket.hold(RECORD_PUTS)
  const filling = send(address, { value: Buffer.alloc(900_000) }, first)
  await upload.reached()
  const records = [batchBytes({ value: Buffer.alloc(400_000) })]
  const topicData = [other, first].map(name => ({ name, partitionData: [{ index: 0, records }] }))
  const admit = t.mock.method(Shedder.prototype, 'admit')
  const mixed = call(address, 'Produce', 9, { acks: -1, topicData })
  await until('the request is taken', () => admit.mock.callCount() > 0)
  const later = clock.monotonicMs() + 21_000
  clock.monotonicMs = () => later
  const ticket = admit.mock.calls[0].result
  await until('it expires or begins', () => ticket?.refusal !== undefined || ticket?.hasBegun)
  assert.equal(ticket?.hasBegun, false)
  assert.deepEqual(codesIn(await mixed), [ERROR.POLICY_VIOLATION, ERROR.POLICY_VIOLATION])
  upload.end()
  assert.deepEqual(await filling, [0, 1])
  assert.deepEqual([await endOf(kit.broker, first), await endOf(kit.broker, other)], [2, 1])
}

test('a leaderless upload fills the window, and a mixed request is refused wholly', t =>
  expectRefusedWholly(t, 't', 'led'))

test("a leader's upload fills the window, and a mixed request is refused wholly", t =>
  expectRefusedWholly(t, 'led', 't'))
