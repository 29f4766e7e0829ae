/**
 * Goal: a broker that never runs until its timers still deletes what has expired, and a restart
 * repeats no duty that is not overdue.
 * Method: a broker restarts after the wall clock has skipped. Its periods outlast the test.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Metastore } from 'waymark'
import { clock } from 'waymark/internal'
import { OverdueDuties } from '../src/node/overdue-duties.ts'
import { commitOffset, fetchOffset } from './groups/calls.ts'
import { NO_LOGGER } from './log/storage.ts'
import { NEVER_MS, openStage, until } from './support/kit.ts'
import { DAY_MS } from './testing/support.ts'
import { WireProducer } from './transactions/calls.ts'

test('a start deletes expired records, offsets and transactional ids', async t => {
  await using stage = await openStage({ shards: 1 })
  const options = {
    metastore: stage.metastore(),
    upkeep: { intervalMs: NEVER_MS },
    topics: { topic: { configs: { 'retention.ms': String(DAY_MS) } } },
  }
  const first = await stage.start(options)
  await first.produce('topic', [{ value: 'old' }])
  await commitOffset(await stage.connect(first), 'group', 'topic', 1)
  using _ = await WireProducer.start(first.address, 'idle')
  await first.close()

  t.mock.method(clock, 'wallMs', () => Date.now() + 8 * DAY_MS)
  const second = await stage.start(options)
  await until('the record is gone', async () => (await second.records('topic')).length === 0)
  // Retention is the last of the three.
  const client = await stage.connect(second)
  assert.equal((await fetchOffset(client, 'group', 'topic')).offset, -1)
  const described = await client.call('DescribeTransactions', 0, { transactionalIds: ['idle'] })
  assert.equal(described.transactionStates[0].transactionState, '')
})

test('only overdue duties run, one at a time, and none begins after close()', async () => {
  const store = { electionTimeoutMs: 1, isOverdue: (periodMs: number) => periodMs < DAY_MS }
  const begun: string[] = []
  let endHeld = (): void => {}
  const duty = (name: string, periodMs: number, work = async (): Promise<void> => {}) => ({
    periodMs,
    run() {
      begun.push(name)
      return work()
    },
  })
  const held = new Promise<void>(resolve => {
    endHeld = resolve
  })
  const duties = [
    duty('frequent', 5),
    duty('failing', NEVER_MS, () => Promise.reject(new Error('it has failed'))),
    duty('rare', DAY_MS),
    duty('held', NEVER_MS, () => held),
    duty('late', NEVER_MS),
  ]
  const overdue = new OverdueDuties(store as Metastore, duties, false, NO_LOGGER)
  await until(() => begun.includes('held'))
  overdue.close()
  endHeld()
  await new Promise(setImmediate)
  assert.deepEqual(begun, ['failing', 'held'])
})
