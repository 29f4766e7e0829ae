/**
 * Goal: a batch behind a refused one neither overtakes it, nor ends its producer's epoch,
 * nor waits for it after the producer has given it up.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { clock } from 'waymark/internal'
import { Broker } from '../../src/index.ts'
import { PartitionLog } from '../../src/log/partition-log.ts'
import { GAP_WAIT_MS, WAITS_MAX } from '../../src/log/producers/gap-waits.ts'
import { NewLeaders } from '../../src/log/producers/new-leaders.ts'
import { HeldBackError } from '../../src/log/producers/producers.ts'
import { NOTES_MAX, RefusedBatches } from '../../src/log/producers/refused-batches.ts'
import { ERROR, type ErrorCode, KafkaError } from '../../src/protocol/errors.ts'
import { allow, Guarded } from '../acls/support.ts'
import { batchBytes, type NewBatch, newBatch } from '../batches.ts'
import { call, create, send } from '../cluster/calls.ts'
import { valuesOf } from '../testing/support.ts'

const { NONE, NOT_LEADER_OR_FOLLOWER: RETRY, OUT_OF_ORDER_SEQUENCE_NUMBER: GAP } = ERROR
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
  assert.deepEqual(codes, [RETRY, RETRY, 0, 0, 0])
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
  const configs = { 'max.message.bytes': '100' }
  await using broker = await Broker.start({ topics: { orders: { configs } } })
  assert.equal(await codeOf(broker, batchOf(0)), NONE)
  failNextAppend(t)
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

function skipAhead(t: TestContext, ms: number): void {
  const { monotonicMs } = clock
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + ms)
}

function failNextAppend(t: TestContext): void {
  const refuse = () => Promise.reject(new KafkaError(RETRY, 'another broker leads'))
  t.mock.method(PartitionLog.prototype, 'append', refuse, { times: 1 })
}

test('a known producer that gives a refused batch up is told of the gap', async t => {
  await using broker = await Broker.start({ topics: { orders: {} } })
  assert.equal(await codeOf(broker, batchOf(0)), NONE)
  failNextAppend(t)
  for (const sequence of [1, 2]) assert.equal(await codeOf(broker, batchOf(sequence)), RETRY)
  skipAhead(t, GAP_WAIT_MS)
  assert.equal(await codeOf(broker, batchOf(2)), GAP)
})

for (const cause of ['a refusal', 'a new leader']) {
  test(`a producer that gives its first batch up goes on, after ${cause}`, async t => {
    await using broker = await Broker.start({ topics: { orders: {} } })
    if (cause === 'a new leader') t.mock.method(NewLeaders.prototype, 'isNew', () => true)
    else {
      failNextAppend(t)
      assert.equal(await codeOf(broker, batchOf(0)), RETRY)
    }
    assert.equal(await codeOf(broker, batchOf(1)), RETRY)
    skipAhead(t, GAP_WAIT_MS)
    const codes: number[] = []
    for (const sequence of [2, 1, 2]) codes.push(await codeOf(broker, batchOf(sequence)))
    assert.deepEqual(codes, [RETRY, NONE, NONE])
    assert.deepEqual(await valuesOf(broker, 'orders'), ['1', '2'])
  })
}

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
  for (let index = 0; index < NOTES_MAX; index++) refuse(refused, batchOf(0), 'bob', index)
  assert.equal(isHeld(refused, batchOf(1)), false)
  refuse(refused, batchOf(0))
  assert.equal(isHeld(refused, batchOf(1)), true)
  // There is no note of this producer alone.
  assert.equal(isHeld(refused, batchOf(1, { producerId: 8 })), true)
  assert.equal(isHeld(refused, batchOf(1), 'carol'), false)
})

/** The refusals of one producer, on a clock that only the test moves. */
function refusals(t: TestContext) {
  const time = { now: 0 }
  t.mock.method(clock, 'monotonicMs', () => time.now)
  const refused = new RefusedBatches()
  const batches = Array.from({ length: 8 }, (_, sequence) => [batchBytes(batchOf(sequence))])
  /** @returns the code that the producer gets instead */
  const tell = (cause: ErrorCode | KafkaError, sequence: number, index = 0): number => {
    const error = typeof cause === 'number' ? new KafkaError(cause, '') : cause
    return refused.refuse('alice', 'orders', { index, records: batches[sequence] }, error).code
  }
  return { time, refused, tell }
}

test('batches behind an outage are retried for a minute, however many there are', t => {
  const { time, tell } = refusals(t)
  const indexes = Array.from({ length: NOTES_MAX + 100 }, (_, index) => index)
  const behind = (sequence: number) => new Set(indexes.map(index => tell(GAP, sequence, index)))
  for (const index of indexes) tell(ERROR.KAFKA_STORAGE_ERROR, 1, index)
  time.now += 59_999
  assert.deepEqual(behind(2), new Set([RETRY]))
  time.now += 1
  assert.deepEqual(behind(3), new Set([GAP]))
})

test('an old note does not hide a new outage', t => {
  const { time, tell } = refusals(t)
  for (const [index, old] of [RETRY, ERROR.MESSAGE_TOO_LARGE].entries()) tell(old, 1, index)
  time.now += 59_000
  for (const index of [0, 1]) tell(ERROR.REQUEST_TIMED_OUT, 5, index)
  time.now += 59_000
  assert.deepEqual([tell(GAP, 6, 0), tell(GAP, 6, 1)], [RETRY, RETRY])
})

test('a stale registry is an outage', t => {
  const { tell } = refusals(t)
  tell(ERROR.UNKNOWN_TOPIC_OR_PARTITION, 1)
  assert.equal(tell(GAP, 2), RETRY)
})

test('a batch that is held back does not prolong its own wait', t => {
  const { time, refused, tell } = refusals(t)
  tell(RETRY, 0)
  time.now += 59_999
  tell(new HeldBackError(), 1)
  time.now += 1
  assert.equal(isHeld(refused, batchOf(2)), false)
})

test('only a retry that skips the refused batch for seconds is told of the gap', t => {
  const { time, tell } = refusals(t)
  for (let round = 0; round < 3; round++) {
    tell(RETRY, 1)
    assert.deepEqual([tell(GAP, 2), tell(GAP, 3)], [RETRY, RETRY])
    time.now += GAP_WAIT_MS
  }
  assert.deepEqual([tell(GAP, 4), tell(GAP, 2)], [RETRY, GAP])
  tell(RETRY, 1)
  tell(GAP, 2)
  time.now += GAP_WAIT_MS - 1
  assert.equal(tell(GAP, 2), RETRY)
})

test('when more batches are given up than waits are kept, the rest is told later', t => {
  const { time, tell } = refusals(t)
  let waiting = Array.from({ length: WAITS_MAX + 100 }, (_, index) => index)
  for (const index of waiting) tell(RETRY, 1, index)
  const counts = [0, 1, 2, 3].map(() => {
    waiting = waiting.filter(index => tell(GAP, 2, index) === RETRY)
    time.now += GAP_WAIT_MS
    return waiting.length
  })
  assert.deepEqual(counts, [WAITS_MAX + 100, 100, 100, 0])
})
