/**
 * Goal: no run is too short for its writes to reach the bucket, and a close() that cannot ship them
 * says so.
 * Method: stores whose timers never fire are closed, or end abruptly. A copy of the bucket is
 * restored.
 * @slow
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { WaymarkLevel } from '../../src/level.ts'
import { until } from '../support/until.ts'
import { keysOf, MINUTE_MS, PATIENT, put, ShortRuns } from './short-runs.ts'

const TAILS = { key: /\/tail\// }
const TAIL_PUTS = { method: 'put', ...TAILS } as const
const WARNING = 'the bucket may lack the newest writes: keep dataDir'

test('close() ships all acknowledged writes, also those in flight at the call', async t => {
  const runs = await ShortRuns.of(t)
  const store = await runs.open()
  await put(store, 'a')
  const inFlight = Promise.all(['b', 'c'].map(key => put(store, key)))
  assert.equal(store.closeReport, undefined)
  await store.close()
  await inFlight
  assert.deepEqual([store.closeReport, runs.warnings], [{ unshipped: [] }, []])
  assert.equal(runs.bucket.count(TAIL_PUTS), 1)
  assert.deepEqual(await keysOf(await runs.restore(store.clusterId)), ['a', 'b', 'c'])
})

test('close() makes no request for tails when nothing is new', async t => {
  const runs = await ShortRuns.of(t)
  const store = await runs.open({ shards: 4 })
  await put(store, 'a')
  await store.shipTail()
  const before = runs.bucket.calls.length
  await store.close()
  const keys = runs.bucket.calls.slice(before).flatMap(call => call.keys)
  assert.deepEqual(keys, [`cluster/${store.clusterId}/cluster.json`])
})

test('an abrupt end ships nothing, and the next run ships the inherited rows at once', async t => {
  const runs = await ShortRuns.of(t)
  const first = await runs.open()
  await put(first, 'a')
  await first.close({ abrupt: true })
  const unshipped = [{ shard: 0, shippedSequence: 0, committedSequence: 1 }]
  assert.deepEqual([first.closeReport, runs.bucket.count(TAILS)], [{ unshipped }, 0])

  runs.skip(5 * MINUTE_MS)
  const held = runs.bucket.hold(TAIL_PUTS)
  const second = await runs.open()
  await held.reached()
  const { recoveryPointMs } = await second.status()
  assert.ok(recoveryPointMs >= 5 * MINUTE_MS, `the row counts as ${recoveryPointMs} ms old`)
  held.end()
  await until('it is shipped', async () => (await second.status()).recoveryPointMs === 0)
  assert.deepEqual(await keysOf(await runs.restore(first.clusterId)), ['a'])
})

test('close() resolves when the bucket hangs or fails, and tells what is missing', async t => {
  const runs = await ShortRuns.of(t)
  const first = await runs.open({ uploadOnCloseMs: 50 })
  await put(first, 'a')
  await first.shipTail()
  await put(first, 'b')
  const held = runs.bucket.hold(TAILS)
  await first.close()
  const unshipped = [{ shard: 0, shippedSequence: 1, committedSequence: 2 }]
  assert.deepEqual(first.closeReport, { unshipped })
  assert.deepEqual(runs.warnings, [{ unshipped, uploadOnCloseMs: 50, text: WARNING }])
  held.end()

  runs.bucket.fail(TAIL_PUTS)
  const second = await runs.open()
  await second.close()
  const [{ cause, ...missing }] = second.closeReport?.unshipped ?? []
  assert.deepEqual([missing, typeof cause], [unshipped[0], 'string'])
  assert.equal(runs.warnings.at(-1)?.text, WARNING)
})

test('an abrupt end cuts short a close() that waits for the bucket', async t => {
  const runs = await ShortRuns.of(t)
  const store = await runs.open()
  await put(store, 'a')
  const held = runs.bucket.hold(TAIL_PUTS)
  const closing = store.close()
  await held.reached()
  await Promise.all([store.close({ abrupt: true }), closing])
  assert.equal(store.closeReport?.unshipped.length, 1)
})

for (const off of [{ tailIntervalMs: null }, { uploadOnCloseMs: 0 }]) {
  test(`with ${JSON.stringify(off)}, close() ships nothing and reports it`, async t => {
    const runs = await ShortRuns.of(t)
    const store = await runs.open(off)
    await put(store, 'a')
    await store.close()
    const unshipped = [{ shard: 0, shippedSequence: 0, committedSequence: 1 }]
    assert.deepEqual([store.closeReport, runs.warnings], [{ unshipped }, []])
    assert.equal(runs.bucket.count({ method: 'put', key: 'shard/' }), 0)
  })
}

test('a database of waymark/level ships its writes when it closes', async t => {
  const runs = await ShortRuns.of(t)
  const location = join(runs.directory, 'level')
  const db = new WaymarkLevel(location, { objectStore: runs.bucket, workers: 1, ...PATIENT })
  await db.put('a', '1')
  await db.close()
  assert.deepEqual([db.closeReport, runs.bucket.count(TAIL_PUTS)], [{ unshipped: [] }, 1])
})
