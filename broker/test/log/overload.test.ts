/**
 * Goal: the broker refuses the batches that would outwait their request, and keeps their order.
 * Method: the bucket holds its uploads, and the test moves the clock by which the broker measures.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clock } from 'waymark/internal'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { Scrape } from '../metrics/scrape.ts'
import { startBroker, until } from '../support/kit.ts'
import { WireClient } from '../support/wire-client.ts'
import { newProducerId } from '../support/wire-records.ts'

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
  deaf.call('Produce', 9, requestOf(1, large, 0, 100_000)).catch(() => {})
  await until(() => holds(COUNT + 4))
  // Requests are checked in later turns.
  await kit.fetch('orders')
  const { monotonicMs } = clock
  let skippedMs = 0
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + skippedMs)
  const { setTimeout } = clock
  // The pause before a refusal is 6.7 s.
  t.mock.method(clock, 'setTimeout', (run: () => void, ms: number) =>
    setTimeout(run, Math.round(ms) === 6667 ? 1 : ms),
  )
  skippedMs = 51_000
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
