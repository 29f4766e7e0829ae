/**
 * Goal: no transaction outlasts its timeout, idle ids go, and metrics tell of both.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PartitionRecords } from 'waymark'
import { clock } from 'waymark/internal'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { addGroup } from '../../src/transactions/changes.ts'
import { Ledger } from '../../src/transactions/ledger.ts'
import type { TransactionRow } from '../../src/transactions/rows.ts'
import { commit } from '../cluster/calls.ts'
import { Scrape } from '../metrics/scrape.ts'
import { Scene } from '../restore/scene.ts'
import { DAY_MS, valuesOf } from '../testing/support.ts'
import { endsOf, NEW, OLD, offsetOf, WireProducer } from './calls.ts'

const topics = { topic: {} }

test('an overdue transaction is aborted, and its producer may go on once it knows', async () => {
  await using broker = await Broker.start({ topics })
  const { address } = broker
  using old = await WireProducer.start(address, 'old', OLD)
  using young = await WireProducer.start(address, 'new', NEW)
  for (const producer of [old, young]) {
    await producer.write('topic', 'slow')
    await producer.consume('group', 'topic', 1)
  }
  await broker.advanceTime(old.timeoutMs / 2)
  assert.deepEqual(await endsOf(address, 'topic'), [0, 2])
  const open = await Scrape.of(broker)
  assert.equal(open.sum('open_transactions'), 2)
  assert.ok(open.sum('open_transaction_age_seconds') >= old.timeoutMs / 2000)
  await broker.advanceTime(old.timeoutMs / 2)
  assert.deepEqual(await endsOf(address, 'topic'), [4, 4])
  assert.equal(await offsetOf(address, 'group', 'topic'), -1)
  for (const producer of [old, young]) {
    assert.equal(await producer.send('topic', 'late'), ERROR.INVALID_PRODUCER_EPOCH)
    assert.equal(await producer.end(true), ERROR.PRODUCER_FENCED)
  }
  assert.deepEqual([await old.init(true), await young.end(false)], [ERROR.NONE, ERROR.NONE])
  for (const producer of [old, young]) {
    await producer.write('topic', producer.transactionalId)
    assert.equal(await producer.end(producer === young), ERROR.NONE)
  }
  assert.deepEqual(await valuesOf(broker, 'topic'), ['new'])
  const done = await Scrape.when(broker, scrape => scrape.sum('open_transactions') === 0)
  assert.deepEqual(done.by('outcome', 'transactions_total'), { commit: 1, abort: 1, timeout: 2 })
  assert.equal(done.sum('open_transaction_age_seconds'), 0)
})

test('a commit beats the offset of an earlier transaction, though the clock went back', async t => {
  const scene = await Scene.of(t)
  const metastore = scene.metastore()
  const first = await scene.start({ metastore, topics })
  await first.advanceTime(60_000)
  using producer = await WireProducer.start(first.address)
  await producer.consume('pending', 'topic', 1)
  assert.equal(await commit(first.address, 'stored', 'topic', 1), ERROR.NONE)
  await first.close()
  const { address } = await scene.start({ metastore })
  producer.address = address
  assert.equal(await commit(address, 'pending', 'topic', 2), ERROR.NONE)
  await producer.surely(() => producer.end(true))
  assert.equal(await offsetOf(address, 'pending', 'topic'), 2)
  // This transaction takes its time from the stored offset, which is ahead of the clock.
  await producer.consume('stored', 'topic', 2)
  assert.equal(await commit(address, 'stored', 'topic', 3), ERROR.NONE)
  await producer.surely(() => producer.end(true))
  assert.equal(await offsetOf(address, 'stored', 'topic'), 3)
})

test('a broker that starts again aborts what is overdue, without any request', async t => {
  const scene = await Scene.of(t)
  const metastore = scene.metastore()
  const first = await scene.start({ metastore, topics })
  using producer = Object.assign(new WireProducer(first.address), { timeoutMs: 1500 })
  await producer.init()
  // On a slow machine the first broker aborts it, which must end in the same way.
  await producer.add('topic')
  await first.close()
  const second = await scene.start({ metastore })
  producer.address = second.address
  await producer.reaches('CompleteAbort')
  assert.deepEqual(await endsOf(second.address, 'topic'), [1, 1])
})

for (const [name, skewMs] of [
  ['behind', -DAY_MS],
  ['ahead', DAY_MS],
] as const) {
  test(`a transaction keeps its timeout if it begins by a clock that is ${name}`, async () => {
    await using broker = await Broker.start({ topics })
    using producer = await WireProducer.start(broker.address, undefined, NEW)
    // As the leader of a partition does, on another machine.
    const begin = (row: TransactionRow | undefined): TransactionRow =>
      addGroup(row, producer, 'group', clock.wallMs() + skewMs)
    await new Ledger(broker.store).change(producer.transactionalId, begin)
    await broker.advanceTime(producer.timeoutMs / 2)
    assert.equal((await producer.describe()).transactionState, 'Ongoing')
    await broker.advanceTime(producer.timeoutMs / 2)
    assert.equal((await producer.describe()).transactionState, 'CompleteAbort')
  })
}

test('each coordinator goes on with the age that the one before has seen', async t => {
  const scene = await Scene.of(t)
  const metastore = scene.metastore()
  let broker = await scene.start({ metastore, topics })
  using producer = await WireProducer.start(broker.address)
  await producer.add('topic')
  const states: string[] = []
  for (let life = 0; life < 3; life++) {
    if (life > 0) broker = await scene.start({ metastore })
    producer.address = broker.address
    await broker.advanceTime(0.4 * producer.timeoutMs)
    states.push((await producer.describe()).transactionState)
    await broker.close()
  }
  assert.deepEqual(states, ['Ongoing', 'Ongoing', 'CompleteAbort'])
})

test('retention may pass an open transaction, which still ends', async () => {
  const configs = { 'retention.ms': 1000, 'segment.ms': 1000 }
  await using broker = await Broker.start({ topics: { topic: { configs } } })
  using producer = await WireProducer.start(broker.address)
  await producer.write('topic', 'gone')
  await broker.advanceTime(producer.timeoutMs / 2)
  await producer.write('topic', 'kept')
  assert.equal(await producer.end(true), ERROR.NONE)
  assert.deepEqual(await endsOf(broker.address, 'topic'), [3, 3])
  assert.deepEqual(await valuesOf(broker, 'topic'), ['kept'])
})

test('a transactional id is forgotten after seven idle days', async () => {
  await using broker = await Broker.start({ topics })
  using idle = await WireProducer.start(broker.address)
  using used = await WireProducer.start(broker.address)
  await broker.advanceTime(6 * DAY_MS)
  await used.write('topic', 'a')
  await used.end(true)
  await broker.advanceTime(DAY_MS)
  assert.equal((await used.describe()).transactionState, 'CompleteCommit')
  assert.equal(await idle.add('topic'), ERROR.INVALID_PRODUCER_ID_MAPPING)
  const { producerId } = idle
  assert.equal(await idle.init(true), ERROR.NONE)
  assert.deepEqual([idle.producerId === producerId, idle.producerEpoch], [false, 0])
})

test('a broker reads no deadlines until a producer has used a transactional id', async t => {
  const { prototype } = PartitionRecords
  const { scan } = prototype
  let looks = 0
  function value(this: PartitionRecords, ...given: Parameters<typeof scan>): unknown {
    if (given[0]?.gte === 'due/') looks++
    return scan.apply(this, given)
  }
  Object.defineProperty(prototype, 'scan', { value, configurable: true })
  t.after(() => Reflect.deleteProperty(prototype, 'scan'))
  // A log-acknowledged topic raises the format level, as transactions do.
  const configs = { 'waymark.acknowledge': 'log' }
  await using broker = await Broker.start({ topics: { topic: { configs, records: [{}] } } })
  await broker.advanceTime(0)
  assert.equal(looks, 0)
  using _ = await WireProducer.start(broker.address)
  await broker.advanceTime(0)
  assert.ok(looks > 0)
})
