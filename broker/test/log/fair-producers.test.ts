/**
 * Goal: a small producer passes a greedy one of its partition, whose guarantees stay.
 * Method: the bucket holds its uploads until both have sent. Offsets then tell who came first.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clock } from 'waymark/internal'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { Scrape } from '../metrics/scrape.ts'
import { type BrokerKit, startBroker, until } from '../support/kit.ts'
import { WireClient } from '../support/wire-client.ts'
import { fetchBatches, newProducerId, produceBatch } from '../support/wire-records.ts'
import { WireProducer } from '../transactions/calls.ts'

const TIMEOUT = { timeout: 120_000 }
const MIB = 1024 * 1024
const OPTIONS = { memoryBytesMax: 64 * MIB, pendingBytesMax: 32 * MIB, objectBytesMax: 2 * MIB }
const VALUE = Buffer.alloc(100_000)
const COUNT = 120
const TWO_OBJECTS = (2 * OPTIONS.objectBytesMax) / VALUE.length

interface Identity {
  readonly producerId: number
  readonly producerEpoch?: number
  readonly transactionalId?: string
}

/** Sends the batches from this sequence on at once. */
function flood(client: WireClient, identity: Identity, first = 0) {
  const { producerId, producerEpoch = 0, transactionalId = null } = identity
  const batch = { value: VALUE, producerId, producerEpoch, isTransactional: !!transactionalId }
  const sending = Array.from({ length: COUNT - first }, async (_, i) => {
    const records = [batchBytes({ ...batch, baseSequence: first + i })]
    const topicData = [{ name: 'orders', partitionData: [{ index: 0, records }] }]
    const request = { transactionalId, acks: -1, timeoutMs: 30_000, topicData }
    return (await client.call('Produce', 9, request)).responses[0].partitionResponses[0]
  })
  return Promise.all(sending)
}

/** The bytes of the batches that the broker has read, and that are not in the bucket. */
async function heldBytes({ broker }: BrokerKit): Promise<number> {
  const scrape = await Scrape.of(broker)
  return scrape.sum('memory_bytes', { share: 'produce' }) + scrape.sum('unsettled_bytes')
}

for (const kind of ['idempotent', 'transactional', 'log-acknowledged']) {
  test(`a small producer passes a greedy one that is ${kind}`, TIMEOUT, async context => {
    await using kit = await startBroker(OPTIONS)
    const { address } = kit.broker
    const isByLog = kind === 'log-acknowledged'
    await kit.createTopic('orders', 1, {
      'message.timestamp.type': 'LogAppendTime',
      'waymark.acknowledge': isByLog ? 'log' : 'bucket',
    })
    using transactor = kind === 'transactional' ? await WireProducer.start(address) : undefined
    await transactor?.surely(() => transactor.add('orders'))
    const identity = transactor ?? { producerId: await newProducerId(address) }
    using greedy = await WireClient.connect(address)
    using small = await WireClient.connect(address)
    let wallMs = Date.now()
    context.mock.method(clock, 'wallMs', () => wallMs)

    const uploads = kit.bucket.hold(RECORD_PUTS)
    const flooding = flood(greedy, identity)
    await uploads.reached()
    await until(async () => (await heldBytes(kit)) >= COUNT * VALUE.length)
    wallMs += 1000
    const passing = produceBatch(small, 'orders', 0, batchBytes())
    // The broker reads a new connection after the bytes that an older one has sent before.
    await kit.fetch('orders')
    uploads.end()

    // The share of unsettled batches has two objects, and as much again waits in the partition.
    const { baseOffset } = await passing
    assert.ok(baseOffset <= (isByLog ? 2 : 1) * TWO_OBJECTS, `it has offset ${baseOffset}`)
    const answers = await flooding
    const offsets = Array.from({ length: COUNT + 1 }, (_, i) => i).toSpliced(baseOffset, 1)
    assert.deepEqual(
      answers.map(answer => answer.baseOffset),
      offsets,
    )
    assert.equal(answers[COUNT - 1].logAppendTimeMs, wallMs, "the log's times do not fall")
    if (transactor) assert.equal(await transactor.end(true), ERROR.NONE)
  })
}

test(
  'after a failed upload, no batch that has waited overtakes a refused one',
  TIMEOUT,
  async () => {
    await using kit = await startBroker(OPTIONS)
    await kit.createTopic('orders')
    const identity = { producerId: await newProducerId(kit.broker.address) }
    using greedy = await WireClient.connect(kit.broker.address)
    const uploads = kit.bucket.hold(RECORD_PUTS)
    const flooding = flood(greedy, identity)
    await until(async () => (await heldBytes(kit)) >= COUNT * VALUE.length)
    const failing = kit.bucket.fail(RECORD_PUTS)
    uploads.end()
    const first = (await flooding).findIndex(({ errorCode }) => errorCode !== ERROR.NONE)
    failing.end()
    assert.notEqual(first, -1)
    const again = await flood(greedy, identity, first)
    assert.ok(again.every(({ baseOffset }, i) => baseOffset === first + i))
    const [[last]] = await fetchBatches(greedy, 'orders', [COUNT - 1])
    assert.equal(last.baseSequence, COUNT - 1)
  },
)

test('close() commits the batches that wait for the bucket', TIMEOUT, async () => {
  await using kit = await startBroker(OPTIONS)
  await kit.createTopic('orders')
  using greedy = await WireClient.connect(kit.broker.address)
  const uploads = kit.bucket.hold(RECORD_PUTS)
  const flooding = flood(greedy, { producerId: await newProducerId(kit.broker.address) })
  // close() refuses the batches of a partition that is still being loaded.
  await uploads.reached()
  // It drops a request that is still arriving, whose frame counts already. Decoded requests
  // all hold the same bytes, 4096 more than their frames.
  await until(async () => {
    const eachBytes = (await heldBytes(kit)) / COUNT
    return Number.isInteger(eachBytes) && eachBytes >= VALUE.length + 4096
  })
  const closing = kit.broker.close()
  uploads.end()
  assert.ok((await flooding).every(({ baseOffset }, i) => baseOffset === i))
  await closing
})
