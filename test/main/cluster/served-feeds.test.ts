/** Goal: long polls have the described bytes, and a leader keeps a feed only while they go on. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader, ByteWriter, toHex } from '../../../src/codec/bytes.ts'
import type { Shape } from '../../../src/codec/shape.ts'
import { logChanges, logPoll } from '../../../src/main/cluster/log-poll-format.ts'
import { FEED_LOGS_MAX, ServedFeeds } from '../../../src/main/cluster/served-feeds.ts'
import { anyChange, type LogWatcher } from '../../../src/main/shard/watch-index.ts'
import { clock } from '../../../src/shared/clock.ts'

const LOG = { id: 5, tp: new Uint8Array(20).fill(7) }

test('a poll and its response have their golden bytes', () => {
  const expect = <T>(shape: Shape<T>, value: T, hex: string) => {
    const out = new ByteWriter()
    shape.put(out, value)
    assert.equal(toHex(out.view()), hex)
    assert.deepEqual(shape.get(new ByteReader(Uint8Array.from(out.view()), 'golden')), value)
  }
  expect(
    logPoll,
    { serial: 3, added: [LOG], removed: [1, 300] },
    `030105${'07'.repeat(20)}0201ac02`,
  )
  const appended = { id: 5, sequence: 9, sizeBytes: 300, extentCount: 2 }
  expect(logChanges, [appended, { id: 6, ...anyChange(8) }], '020509ac020206080000')
})

test('a feed ends at a gap, at its limit, with a newer one, and when its polls stop', async t => {
  const timers = t.mock.method(clock, 'setTimeout').mock
  const runLastTimer = () => timers.calls.at(-1)?.arguments[0]()
  const watchers = new Set<LogWatcher>()
  const feeds = new ServedFeeds(
    {
      watchLogs: watcher => watchers.add(watcher) && watcher.changed(anyChange(1)),
      unwatchLogs: watcher => watchers.delete(watcher),
    },
    4000,
  )
  const poll = (serial: number, added = [LOG]) => feeds.poll(2, { serial, added, removed: [] })
  for (const _ of [1, 2]) await poll(0)
  assert.equal(watchers.size, 1)
  await assert.rejects(poll(2), { code: 'UNAVAILABLE' })
  await poll(0)
  await assert.rejects(poll(1, new Array(FEED_LOGS_MAX)), { code: 'OVERLOADED' })
  assert.equal(watchers.size, 0)

  await poll(0)
  const held = poll(1, [])
  runLastTimer()
  assert.deepEqual([await held, watchers.size], [[], 1])
  assert.equal(timers.calls.at(-1)?.arguments[1], 12_000, 'three election timeouts')
  runLastTimer()
  assert.equal(watchers.size, 0)
  await assert.rejects(poll(2), { code: 'UNAVAILABLE' })
})
