/** Goal: a producer is woken if, and only if, no offsets follow its AddOffsetsToTxn. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { mockClock } from '../../../test/support/mock-clock.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import type { TransactionRow } from '../../src/transactions/rows.ts'
import { STALL_MS, StalledProducers } from '../../src/transactions/stalled-producers.ts'
import { startBroker, until } from '../support/kit.ts'
import { WireClient } from '../support/wire-client.ts'
import { WireProducer } from './calls.ts'

/** A transaction whose offsets of one group have these times. */
function rowWith(times: number[], groupId = 'g'): TransactionRow {
  return { groups: [{ groupId, offsets: times.map(time => ({ time })) }] } as TransactionRow
}

/** Watches a transaction that has an offset of time 1. @param later its row from then on */
function watched(t: TestContext, later: TransactionRow | Error) {
  const counts = { reads: 0, wakes: 0 }
  const read = async (): Promise<TransactionRow> => {
    counts.reads++
    if (later instanceof Error) throw later
    return later
  }
  const stalled = new StalledProducers({ read })
  const watch = (): void => stalled.watch('id', 'g', rowWith([1]), () => counts.wakes++)
  const pass = async (ms: number): Promise<number[]> => {
    t.mock.timers.tick(ms)
    await nextTurn()
    return [counts.reads, counts.wakes]
  }
  watch()
  return { stalled, watch, pass }
}

test('only new offsets of the group spare the producer', async t => {
  mockClock(t)
  assert.deepEqual(await watched(t, rowWith([1, 2])).pass(STALL_MS), [1, 0])
  for (const later of [rowWith([1]), rowWith([]), rowWith([2], 'other'), new Error('no leader')]) {
    const { pass } = watched(t, later)
    assert.deepEqual(await pass(STALL_MS - 1), [0, 0])
    assert.deepEqual(await pass(1), [1, 1])
    assert.deepEqual(await pass(STALL_MS), [1, 1])
  }
})

test('a producer that goes on costs no read, and close() ends the watch', async t => {
  mockClock(t)
  const { stalled, watch, pass } = watched(t, rowWith([1]))
  await pass(STALL_MS - 1)
  watch()
  assert.deepEqual(await pass(1), [0, 0])
  stalled.forget('id')
  assert.deepEqual(await pass(STALL_MS), [0, 0])
  watch()
  t.mock.timers.tick(STALL_MS)
  stalled.close()
  assert.deepEqual(await pass(0), [1, 0])
})

test("only a connection with librdkafka's version is closed", { timeout: 60_000 }, async () => {
  await using kit = await startBroker()
  const { address } = kit.broker
  const addGroup = async (version: number): Promise<WireClient> => {
    using producer = await WireProducer.start(address)
    const { identity, transactionalId } = producer
    const client = await WireClient.connect(address)
    const request = { ...identity, transactionalId, groupId: 'g' }
    assert.equal((await client.call('AddOffsetsToTxn', version, request)).errorCode, ERROR.NONE)
    return client
  }
  const isClosed = (client: WireClient): Promise<boolean> =>
    client.call('ListGroups', 0, { statesFilter: [], typesFilter: [] }).then(
      () => false,
      () => true,
    )
  using other = await addGroup(1)
  using librdkafka = await addGroup(0)
  await until('the connection is closed', () => isClosed(librdkafka))
  assert.equal(await isClosed(other), false)
})
