/**
 * Goal: a request that was delayed does not change its producer's next transaction.
 * Method: a fault holds the request on a connection that the producer gives up, and lets it go on
 * in the middle of the next transaction.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { type ApiName, Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { createTopic } from '../support/wire-client.ts'
import { CLOSED_CONNECTION, valuesOf } from '../testing/support.ts'
import { endsOf, NEW, OLD, offsetOf, WireProducer } from './calls.ts'

const broker = await Broker.start()
const { address } = broker
after(() => broker.close())

async function begin(versions: typeof OLD): Promise<WireProducer> {
  const producer = await WireProducer.start(address, undefined, versions)
  await createTopic(address, producer.transactionalId, 1)
  await producer.write(producer.transactionalId, 'first')
  return producer
}

/** @returns a function that lets the request go on, and tells its code or why it has none */
async function delayed(
  producer: WireProducer,
  api: ApiName,
  ask: () => Promise<number>,
): Promise<() => Promise<string>> {
  let release = (): void => {}
  const until = new Promise<void>(resolve => {
    release = resolve
  })
  const fault = broker.fault({ api, until, timeoutMs: 60_000 })
  const outcome = ask().then(String, String)
  await fault.reached
  producer.reconnect()
  return () => {
    release()
    return outcome
  }
}

for (const [protocol, versions, closed] of [
  ['the old protocol', OLD, CLOSED_CONNECTION],
  ['KIP-890', NEW, undefined],
] as const) {
  for (const isCommit of [true, false]) {
    test(`${protocol}: a late ${isCommit ? 'commit' : 'abort'} ends no other transaction`, async () => {
      using producer = await begin(versions)
      const { transactionalId: topic, identity } = producer
      const arrive = await delayed(producer, 'EndTxn', () => producer.end(isCommit, identity))
      assert.equal(await producer.end(isCommit), ERROR.NONE)
      await producer.write(topic, 'second')
      assert.match(await arrive(), closed ?? new RegExp(`^${ERROR.PRODUCER_FENCED}$`))
      assert.deepEqual(await endsOf(address, topic), [2, 3])
      await producer.write(topic, 'third')
      assert.equal(await producer.end(!isCommit), ERROR.NONE)
      assert.deepEqual(await valuesOf(broker, topic), isCommit ? ['first'] : ['second', 'third'])
    })
  }

  test(`${protocol}: late offsets do not join the next transaction`, async () => {
    using producer = await begin(versions)
    const topic = producer.transactionalId
    await producer.consume(topic, topic, 1)
    const ask = (): Promise<number> => producer.offset(topic, topic, 2)
    const arrive = await delayed(producer, 'TxnOffsetCommit', ask)
    assert.equal(await producer.end(false), ERROR.NONE)
    await producer.consume(topic, topic, 1)
    assert.match(await arrive(), closed ?? new RegExp(`^${ERROR.INVALID_PRODUCER_EPOCH}$`))
    assert.equal(await producer.end(true), ERROR.NONE)
    assert.equal(await offsetOf(address, topic, topic), 1)
  })

  test(`${protocol}: a batch that comes after the abort opens nothing`, async () => {
    using producer = await begin(versions)
    const topic = producer.transactionalId
    const arrive = await delayed(producer, 'Produce', () => producer.send(topic, 'late'))
    assert.equal(await producer.end(false), ERROR.NONE)
    const code = versions === OLD ? ERROR.INVALID_TXN_STATE : ERROR.INVALID_PRODUCER_EPOCH
    assert.equal(await arrive(), String(code))
    assert.deepEqual(await endsOf(address, topic), [2, 2])
  })
}

test('an old producer may end a transaction on a connection that it opens later', async () => {
  using producer = await begin(OLD)
  const topic = producer.transactionalId
  assert.equal(await producer.end(true), ERROR.NONE)
  await producer.write(topic, 'second')
  producer.reconnect()
  assert.equal(await producer.end(true), ERROR.NONE)
  assert.deepEqual(await valuesOf(broker, topic), ['first', 'second'])
})

test('a late AddPartitionsToTxn begins an empty transaction, which times out', async () => {
  using producer = await begin(OLD)
  const topic = producer.transactionalId
  const arrive = await delayed(producer, 'AddPartitionsToTxn', () => producer.add(topic))
  assert.equal(await producer.end(true), ERROR.NONE)
  assert.equal(await arrive(), String(ERROR.NONE))
  await broker.advanceTime(producer.timeoutMs)
  assert.equal(await producer.add(topic), ERROR.PRODUCER_FENCED)
  assert.deepEqual(await valuesOf(broker, topic), ['first'])
  assert.deepEqual(await endsOf(address, topic), [3, 3])
})
