/**
 * Goal: setting the machine's time changes no interval, age or gauge.
 * Method: the test moves the wall clock and the monotonic clock of open stores, each by itself.
 * @slow
 */
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import { leasePrefix } from '../../../src/codec/bucket/bucket-layout.ts'
import { decodeLease } from '../../../src/codec/bucket/lease-file.ts'
import type { MetastoreOptions } from '../../../src/index.ts'
import { IoPool } from '../../../src/main/threads/io-pool.ts'
import { clock } from '../../../src/shared/clock.ts'
import { NEVER_MS, ReplicaFixture, TP } from '../../main/read-replica/replica-fixture.ts'
import { REAL_CLOCK } from '../../support/mock-clock.ts'
import { until } from '../../support/until.ts'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000

/** A store, and how far each clock is from the real one. */
async function open(context: TestContext, options: Partial<MetastoreOptions>) {
  const shift = { wallMs: 0, monotonicMs: 0 }
  clock.wallMs = () => REAL_CLOCK.wallMs() + shift.wallMs
  clock.monotonicMs = () => REAL_CLOCK.monotonicMs() + shift.monotonicMs
  const fixture = await ReplicaFixture.open(options)
  context.after(async () => {
    await fixture.close()
    Object.assign(clock, REAL_CLOCK)
  })
  return { fixture, shift }
}

/** The test has moved the monotonic clock by ten minutes, and the wall clock by a day. */
function expectTenMinutes(ageMs: number): void {
  assert.ok(Number.isInteger(ageMs) && ageMs >= 10 * MINUTE_MS && ageMs < DAY_MS / 2, `${ageMs}`)
}

for (const stepMs of [-DAY_MS, DAY_MS]) {
  describe(`the wall clock is set ${stepMs < 0 ? 'back' : 'ahead'} by a day`, () => {
    for (const tailIntervalMs of [null, NEVER_MS]) {
      test(`recovery point and flush, with tailIntervalMs ${tailIntervalMs}`, async context => {
        const flushIntervalMs = 30 * MINUTE_MS
        const { fixture, shift } = await open(context, { flushIntervalMs, tailIntervalMs })
        await fixture.put('a', 'x')
        Object.assign(shift, { wallMs: stepMs, monotonicMs: 10 * MINUTE_MS })
        expectTenMinutes((await fixture.store.status()).recoveryPointMs)
        shift.monotonicMs = flushIntervalMs
        await until(async () => (await fixture.store.status()).shards[0].flushedSequence > 0)
      })
    }

    test('the lag of a read replica, and its lease', async context => {
      const { fixture, shift } = await open(context, {})
      await fixture.put('a', 'x')
      const leaseMs = 12 * MINUTE_MS
      const replica = await fixture.openReplica({ leaseMs })
      Object.assign(shift, { wallMs: stepMs, monotonicMs: 10 * MINUTE_MS })
      expectTenMinutes(replica.lagMs())
      await replica.refresh()
      assert.ok(replica.lagMs() < 10 * MINUTE_MS)
      const [shard] = await fixture.shards()
      const [{ key }] = (await fixture.bucket.list(leasePrefix(shard))).objects
      const { expiresAt } = decodeLease((await fixture.bucket.get(key)) as Uint8Array, key)
      const leftMs = expiresAt - clock.wallMs()
      assert.ok(leftMs > 0 && leftMs <= leaseMs, `the lease was not renewed: ${leftMs}`)
    })

    test('a round of collection ends by the monotonic clock', async context => {
      const { fixture, shift } = await open(context, { preregistrationTtlMs: 1000 * DAY_MS })
      for (let i = 0; i < 3; i++) await fixture.store.preregisterObjects(TP, 200)
      // Each look moves the wall clock, while the monotonic one stands.
      clock.wallMs = () => {
        shift.wallMs += stepMs
        return REAL_CLOCK.wallMs() + shift.wallMs
      }
      clock.monotonicMs = () => 0
      const run = context.mock.method(IoPool.prototype, 'run')
      await fixture.store.collectGarbage()
      const rounds = run.mock.calls.filter(call => call.arguments[0].type === 'collectGarbage')
      assert.equal(rounds.length, 1)
    })
  })
}

test('a clock that jumps ahead does not shorten the time that readers have', async context => {
  const { fixture, shift } = await open(context, { garbageDelayMs: 60 * MINUTE_MS })
  for (const key of ['a', 'b']) {
    await fixture.put(key, 'x')
    await fixture.store.flush()
  }
  await fixture.store.compact()
  shift.wallMs = DAY_MS
  const run = context.mock.method(IoPool.prototype, 'run')
  await fixture.store.collectGarbage()
  const task = run.mock.calls.map(call => call.arguments[0]).find(t => t.type === 'collectGarbage')
  assert.ok(task?.type === 'collectGarbage' && task.now - task.announcedAt < 60 * MINUTE_MS)
})
