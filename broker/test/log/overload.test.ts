/**
 * Goal: the broker refuses the batches that would outwait their request, and keeps their order.
 * Method: the bucket holds its uploads, and the test moves the clock by which the broker measures.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clock } from 'waymark/internal'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { softwareIn } from '../../src/requests/api-versions.ts'
import { batchBytes } from '../batches.ts'
import { Scrape } from '../metrics/scrape.ts'
import { startBroker, until } from '../support/kit.ts'
import { WireClient } from '../support/wire-client.ts'
import { newProducerId } from '../support/wire-records.ts'

const SOFTWARE = { clientSoftwareName: 'librdkafka', clientSoftwareVersion: '2.0.2' }
const COUNT = 40
const VALUE = Buffer.alloc(100_000)

function requestOf(index: number, batch: Buffer, acks: number, timeoutMs: number) {
  const topicData = [{ name: 'orders', partitionData: [{ index, records: [batch] }] }]
  return { transactionalId: null, acks, timeoutMs, topicData }
}

test('queued batches expire in time and in order, unless their client cannot hear of it', async t => {
  await using kit = await startBroker({ objectBytesMax: 1024 * 1024 })
  await kit.createTopic('orders', 2)
  const producerId = await newProducerId(kit.broker.address)
  using client = await WireClient.connect(kit.broker.address)
  await client.call('ApiVersions', 3, SOFTWARE)
  using deaf = await WireClient.connect(kit.broker.address)
  const send = async (baseSequence: number) => {
    const batch = batchBytes({ value: VALUE, producerId, producerEpoch: 0, baseSequence })
    const { responses } = await client.call('Produce', 9, requestOf(0, batch, -1, 100_000))
    return responses[0].partitionResponses[0]
  }
  const sum = async (name: string, labels = {}) => (await Scrape.of(kit.broker)).sum(name, labels)
  const holds = async (count: number) =>
    (await sum('memory_bytes', { share: 'produce' })) >= count * (VALUE.length + 4096)

  const uploads = kit.bucket.hold(RECORD_PUTS)
  const flooding = Promise.all(Array.from({ length: COUNT }, (_, i) => send(i)))
  await until(() => holds(COUNT))
  const large = batchBytes({ value: Buffer.alloc(5 * VALUE.length) })
  // No response comes, so the call fails when the connection closes.
  deaf.call('Produce', 9, requestOf(1, large, 0, 1000)).catch(() => {})
  await until(() => holds(COUNT + 4))
  // Requests are checked in later turns.
  await kit.fetch('orders')
  const { monotonicMs } = clock
  let skippedMs = 0
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + skippedMs)
  const { setTimeout } = clock
  // The pause before a refusal is 2 s.
  t.mock.method(clock, 'setTimeout', (run: () => void, ms: number) =>
    setTimeout(run, Math.round(ms) === 2000 ? 1 : ms),
  )
  skippedMs = 21_000
  await until(async () => (await sum('refused_batches_total')) > 0)
  uploads.end()

  const codes = (await flooding).map(({ errorCode }) => errorCode)
  const first = codes.indexOf(ERROR.NOT_ENOUGH_REPLICAS)
  assert.deepEqual(codes, new Array(COUNT).fill(ERROR.NOT_ENOUGH_REPLICAS).fill(0, 0, first))
  assert.notEqual((await send(first + 1)).errorCode, ERROR.NONE)
  for (const next of [first, first + 1]) {
    await until(async () => (await send(next)).baseOffset === next)
  }
  await until(async () => (await sum('received_records_total')) === first + 3)
  assert.equal(await sum('requests_total', { error: 'OUT_OF_ORDER_SEQUENCE_NUMBER' }), 0)
})

test('a client that names no software waits, and then gets a final error for a whole request', async t => {
  await using kit = await startBroker({ objectBytesMax: 1024 * 1024 })
  await kit.createTopic('orders', 7)
  const send = async () => {
    using client = await WireClient.connect(kit.broker.address)
    const partitionData = Array.from({ length: 7 }, (_, index) => {
      return { index, records: [batchBytes({ value: VALUE })] }
    })
    const request = {
      ...requestOf(0, VALUE, -1, 5000),
      topicData: [{ name: 'orders', partitionData }],
    }
    const { responses } = await client.call('Produce', 9, request)
    return [...new Set(responses[0].partitionResponses.map(one => one.errorCode || one.baseOffset))]
  }
  const sum = async (name: string, labels = {}) => (await Scrape.of(kit.broker)).sum(name, labels)
  assert.deepEqual(await send(), [0])

  const uploads = kit.bucket.hold(RECORD_PUTS)
  const flooding = Promise.all(Array.from({ length: 8 }, send))
  await until(async () => (await sum('memory_bytes', { share: 'produce' })) >= 56 * VALUE.length)
  await kit.fetch('orders')
  const { monotonicMs } = clock
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + 21_000)
  await until(async () => (await sum('refused_batches_total')) > 0)
  uploads.end()

  const outcomes = await flooding
  const refused = outcomes.filter(outcome => outcome.includes(ERROR.POLICY_VIOLATION))
  assert.deepEqual(new Set(refused.flat()), new Set([ERROR.POLICY_VIOLATION]))
  const taken = outcomes.length - refused.length
  assert.deepEqual(await send(), [taken + 1])
})

test('the software that a client names before its login counts afterwards', async t => {
  await using kit = await startBroker({
    ...{ listeners: [{}, { name: 'sasl', sasl: ['PLAIN'] }], users: { alice: 'secret' } },
    metastore: { repeatSlowRequests: false },
  })
  await kit.createTopic('orders')
  using client = await WireClient.connect(kit.broker.addressOf('sasl'))
  await client.call('ApiVersions', 3, SOFTWARE)
  await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
  await client.call('SaslAuthenticate', 2, { authBytes: Buffer.from('\0alice\0secret') })
  const send = (value: Buffer) =>
    client.call('Produce', 9, requestOf(0, batchBytes({ value }), -1, 30_000))
  // This upload shows that the link has room for two such batches.
  const large = Buffer.alloc(9 * VALUE.length)
  await send(large)
  const uploads = kit.bucket.hold(RECORD_PUTS)
  const taken = []
  for (const count of [1, 2]) {
    taken.push(send(large))
    await until(() => uploads.count === count)
  }
  const { monotonicMs } = clock
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + 25_000)
  const refused = send(VALUE)
  const scrape = async () => (await Scrape.of(kit.broker)).sum('refused_batches_total')
  await until(async () => (await scrape()) > 0)
  uploads.end()
  await Promise.all(taken)
  const [{ errorCode }] = (await refused).responses[0].partitionResponses
  assert.equal(errorCode, ERROR.NOT_ENOUGH_REPLICAS)
})

test('a client names its software also in a version of ApiVersions that is too new', () => {
  const frame = Buffer.from('\0\x12\0\x05\0\0\0\x01\0\x02id\0\x04kgo\x021\0', 'latin1')
  assert.equal(softwareIn(frame), 'kgo')
  for (const end of [8, 12, 13, 14]) assert.equal(softwareIn(frame.subarray(0, end)), undefined)
})
