/** Goal: ids that may have expired are not used for uploads, whatever is done to the wall clock. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Metastore } from 'waymark'
import { clock } from 'waymark/internal'
import { RunIds } from '../src/log/upload/run-ids.ts'
import { Fence } from '../src/topics/writes.ts'

const HOUR_MS = 3_600_000

for (const [what, wallMs, monotonicMs] of [
  ['an hour passes while the clock is set back', -HOUR_MS, HOUR_MS],
  ['the clock is set ahead', HOUR_MS, 0],
] as const) {
  test(`uploads get new ids when ${what}`, async context => {
    const time = { wallMs: 0, monotonicMs: 0 }
    context.mock.method(clock, 'wallMs', () => time.wallMs)
    context.mock.method(clock, 'monotonicMs', () => time.monotonicMs)
    let stocks = 0
    const preregisterObjects = async (count: number) => Array(count).fill(`stock ${++stocks}`)
    const home = { shard: 0, preregisterObjects }
    const store = { shardCount: 1, route: () => ({ shard: 0 }), partition: () => home }
    const fence = new Fence(0, 1)
    const run = {
      shard: 0,
      fence,
      isRestorable: false,
      dropped: undefined,
      patienceMs: 10_000,
      fail: assert.ifError,
    }
    const ids = new RunIds(store as unknown as Metastore, run)
    const put = () => ids.take().id
    assert.deepEqual([await put(), await put()], ['stock 1', 'stock 1'])
    Object.assign(time, { wallMs, monotonicMs })
    assert.equal(await put(), 'stock 2')
  })
}
