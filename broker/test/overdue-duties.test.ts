/**
 * Goal: a broker that never runs until its timers still deletes what has expired, and a restart
 * repeats no duty that is not overdue. Clients have a minute to return before their state expires.
 * Method: a broker restarts after the wall clock has skipped. The test fires its timers.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metastore } from 'waymark'
import { clock } from 'waymark/internal'
import { REAL_CLOCK } from '../../test/support/mock-clock.ts'
import { OverdueDuties } from '../src/node/overdue-duties.ts'
import { Gather } from '../src/upkeep/gather.ts'
import { batchBytes } from './batches.ts'
import { commitOffset, fetchOffset } from './groups/calls.ts'
import { NO_LOGGER } from './log/storage.ts'
import { createTopic, newProducerId, produce } from './model/calls.ts'
import { NEVER_MS, openStage, until } from './support/kit.ts'
import { DAY_MS } from './testing/support.ts'
import { WireProducer } from './transactions/calls.ts'

for (const isRestored of [false, true]) {
  const start = isRestored ? 'the second start of a restored broker' : 'a start'
  test(`${start} deletes expired records at once, and clients' state after a minute`, async t => {
    await using stage = await openStage({ shards: 1 })
    const logged: string[] = []
    const options = {
      metastore: stage.metastore(),
      topics: { topic: { configs: { 'retention.ms': String(DAY_MS) } } },
      logger: { ...NO_LOGGER, info: (_: object, text: string) => void logged.push(text) },
    }
    const first = await stage.start(options)
    await first.produce('topic', [{ value: 'old' }])
    const writer = await stage.connect(first)
    await commitOffset(writer, 'group', 'topic', 1)
    const producerId = await newProducerId(writer)
    const bytes = batchBytes({ producerId, producerEpoch: 0, baseSequence: 0 })
    await produce(writer, 9, [
      { topic: await createTopic(writer, 'other', 1), partition: 0, bytes },
    ])
    using _ = await WireProducer.start(first.address, 'idle')
    await first.close()

    let aheadMs = 8 * DAY_MS
    t.mock.method(clock, 'wallMs', () => Date.now() + aheadMs)
    // Timers of a minute fire when the test says so.
    let afterMinute: (() => void)[] = []
    t.mock.method(clock, 'setTimeout', (run: () => void, ms: number) => {
      const isHeld = ms >= 60_000 && ms < 62_000
      if (isHeld) afterMinute.push(run)
      return REAL_CLOCK.setTimeout(run, isHeld ? NEVER_MS : ms)
    })
    if (isRestored) {
      const source = await Metastore.open(options.metastore)
      const { clusterId } = source
      await source.close()
      options.metastore = { ...options.metastore, dataDir: `${options.metastore.dataDir}-restored` }
      await (await Metastore.restore({ ...options.metastore, from: { clusterId } })).close()
      await (await stage.start(options)).close()
      // The restore has fenced the transactional id, which counts as a use.
      aheadMs += 8 * DAY_MS
      afterMinute = []
    }
    const gather = t.mock.method(Gather.prototype, 'run')
    const second = await stage.start(options)
    await until('the duty after retention has begun', () => gather.mock.callCount() > 0)
    assert.deepEqual(await second.records('topic'), [])
    const client = await stage.connect(second)
    const kept = async (): Promise<Record<string, boolean>> => {
      const ids = await client.call('DescribeTransactions', 0, { transactionalIds: ['idle'] })
      return {
        offset: (await fetchOffset(client, 'group', 'topic')).offset === 1,
        transactionalId: ids.transactionStates[0].transactionState !== '',
        producer: !logged.some(text => /producers.*deleted/.test(text)),
      }
    }
    assert.deepEqual(await kept(), { offset: true, transactionalId: true, producer: true })
    for (const run of afterMinute.splice(0)) run()
    await until('all have expired', async () => !Object.values(await kept()).includes(true))
  })
}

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
