/**
 * Goal: advanceTime() expires records, groups and producers when their time is over, and nothing else.
 * Method: the clock moves to an hour before each limit, and then beyond it.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { Upkeep } from '../../src/upkeep/upkeep.ts'
import { commitOffset, fetchOffset } from '../groups/calls.ts'
import { joinRequest } from '../groups/fake-group.ts'
import { newProducerId } from '../model/calls.ts'
import { connect, DAY_MS, groupsOf, send, valuesOf } from './support.ts'

const HOUR_MS = 3_600_000

test('records expire by the moved clock, in all partitions', async () => {
  const records = Array.from({ length: 100 }, () => ({ value: 'a' }))
  const day = { partitions: 100, configs: { 'retention.ms': DAY_MS }, records }
  const kept = { configs: { 'retention.ms': -1 }, records }
  await using broker = await Broker.start({ topics: { day, kept } })
  await using other = await Broker.start({ topics: { day } })
  await broker.advanceTime(DAY_MS - HOUR_MS)
  assert.equal((await broker.records('day')).length, 100)
  await Promise.all([broker.advanceTime(HOUR_MS), broker.advanceTime(HOUR_MS)])
  await other.advanceTime(0)
  assert.deepEqual(await broker.records('day'), [])
  assert.equal((await broker.records('kept')).length, 100)
  assert.equal((await other.records('day')).length, 100)
  assert.deepEqual(await broker.produce('day', [{}]), [{ partition: 0, offset: 1 }])
})

test('advanceTime(0) applies the limit of bytes', async () => {
  await using broker = await Broker.start({ topics: { a: { configs: { 'retention.bytes': 1 } } } })
  for (const value of 'abc') await broker.produce('a', [{ value }])
  await broker.advanceTime(0)
  assert.deepEqual(await valuesOf(broker, 'a'), ['c'])
})

test('the retention of each minute keeps the real time', async t => {
  const catchUp = t.mock.method(Upkeep.prototype, 'catchUp')
  await using broker = await Broker.start()
  await broker.advanceTime(30 * DAY_MS)
  await broker.produce('a', [{ value: 'old', timestamp: Date.now() - 8 * DAY_MS }])
  await broker.produce('a', [{ value: 'new' }])
  await (catchUp.mock.calls[0].this as Upkeep).run()
  assert.deepEqual(await valuesOf(broker, 'a'), ['new'])
  await broker.advanceTime(0)
  assert.deepEqual(await valuesOf(broker, 'a'), [])
})

test('a group expires a week after its last use, and members stay', async t => {
  await using broker = await Broker.start({ topics: { a: {} } })
  const client = await connect(t, broker)
  const { memberId, generationId } = await client.call('JoinGroup', 3, {
    ...joinRequest(),
    sessionTimeoutMs: 600_000,
    rebalanceTimeoutMs: 600_000,
  })
  const member = { groupId: 'g', memberId, generationId, groupInstanceId: null }
  const share = { protocolType: null, protocolName: null, assignments: [] }
  await client.call('SyncGroup', 3, { ...member, ...share })
  await commitOffset(client, 'early', 'a', 1)
  await broker.advanceTime(7 * DAY_MS - HOUR_MS)
  await commitOffset(client, 'late', 'a', 1)
  assert.deepEqual(await groupsOf(client), ['early', 'g', 'late'])
  await broker.advanceTime(2 * HOUR_MS)
  assert.deepEqual(await groupsOf(client), ['g', 'late'])
  assert.equal((await fetchOffset(client, 'early', 'a')).offset, -1)
  await broker.advanceTime(7 * DAY_MS)
  assert.deepEqual(await groupsOf(client), ['g'])
  assert.equal((await client.call('Heartbeat', 3, member)).errorCode, 0)
})

test('a producer expires a day after its last batch', async t => {
  await using broker = await Broker.start({ topics: { a: {} } })
  const client = await connect(t, broker)
  const batch = { producerId: await newProducerId(client), producerEpoch: 0, baseSequence: 0 }
  const sendAgain = async (): Promise<number> => (await send(client, 'a', '', batch)).baseOffset
  await broker.advanceTime(2 * DAY_MS)
  assert.equal(await sendAgain(), 0)
  await broker.advanceTime(DAY_MS - HOUR_MS)
  assert.equal(await sendAgain(), 0)
  await broker.advanceTime(2 * HOUR_MS)
  assert.equal(await sendAgain(), 1)
})
