/**
 * Goal: transactions, compacted and log-acknowledged topics, members, users and ACLs that a
 * released broker has stored open whole, and can be restored.
 * Method: a dataDir and a bucket that the release wrote until it was killed.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { optionsIn, setClockBack, unpack, versionsWith } from '../../../test/releases/stores.ts'
import { until } from '../../../test/support/until.ts'
import { Broker } from '../../src/index.ts'
import { APIS, type RequestOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { complete } from '../../src/protocol/sketch.ts'
import { sasl } from '../logins/support.ts'
import { WireClient } from '../support/wire-client.ts'
import { valuesOf } from '../testing/support.ts'
import { NEW, offsetOf, WireProducer } from '../transactions/calls.ts'
import { memberOf, OPTIONS, type WrittenTransactions } from './transaction-workload.ts'

const { listeners, acls } = OPTIONS

async function expectCommitted(broker: Broker, { heartbeat }: WrittenTransactions): Promise<void> {
  for (const topic of ['orders', 'fast']) {
    assert.deepEqual(await valuesOf(broker, topic), ['a', 'b'])
  }
  const latest = await broker.records('latest', { encoding: 'utf8' })
  assert.equal(latest.map(({ offset, key }) => `${offset} ${key}`).join(), '2 y,3 x')
  const member = memberOf(broker.address, heartbeat)
  assert.equal((await member.beat()).errorCode, ERROR.NONE)
  assert.deepEqual([member.epoch, member.partitions], [heartbeat.memberEpoch, [0]])
  using alice = await WireClient.connect(broker.addressOf('logins'), { sasl: sasl() })
  const all = complete<RequestOf<'Metadata'>>(APIS.Metadata.request.fields, { topics: null })
  const { topics } = await alice.call('Metadata', 1, all)
  assert.equal(topics.map(({ name }) => name).join(), 'orders')
}

for (const version of versionsWith('transactions')) {
  test(`data of ${version} opens whole, and its open transaction commits`, async t => {
    const { directory, writtenAt, answers } = await unpack(t, version, 'transactions')
    setClockBack(t, writtenAt)
    // The unpacked dataDir is a copy of one that was open.
    const metastore = { ...optionsIn(directory), takeOver: true }
    await using broker = await Broker.start({ metastore, listeners, acls })
    const { address } = broker
    const written = answers as WrittenTransactions
    await expectCommitted(broker, written)
    assert.equal(await offsetOf(address, 'bills', 'orders'), 'held')
    using producer = Object.assign(new WireProducer(address, 'open', NEW), written.open)
    await producer.surely(() => producer.end(true))
    // A slow broker answers as soon as the outcome is certain, and writes the markers later.
    await until('the commit has arrived', async () => {
      const isMarked = (await valuesOf(broker, 'orders')).length > 2
      return isMarked && (await offsetOf(address, 'bills', 'orders')) !== 'held'
    })
    assert.deepEqual(await valuesOf(broker, 'orders'), ['a', 'b', 'c'])
    assert.equal(await offsetOf(address, 'bills', 'orders'), 2)
  })

  test(`a bucket of ${version} is restored whole, and its open transaction aborts`, async t => {
    const { directory, clusterId, writtenAt, answers } = await unpack(t, version, 'transactions')
    setClockBack(t, writtenAt)
    const metastore = optionsIn(directory, 'restored')
    await using broker = await Broker.restore({ metastore, from: { clusterId }, listeners, acls })
    await expectCommitted(broker, answers as WrittenTransactions)
    assert.equal(await offsetOf(broker.address, 'bills', 'orders'), 1)
    await broker.produce('orders', [{ value: 'd' }])
    assert.deepEqual(await valuesOf(broker, 'orders'), ['a', 'b', 'd'])
  })
}
