/** Goal: many woken fetches are resumed in their order, and let the event loop turn. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { OpenWaits } from '../../../src/main/base/open-waits.ts'
import { clock } from '../../../src/shared/clock.ts'

test('woken waits take a few milliseconds of each turn', async t => {
  const resumed: number[] = []
  // Each wait takes a millisecond.
  t.mock.method(clock, 'monotonicMs', () => resumed.length)
  const waits = new OpenWaits()
  const all = Array.from({ length: 100 }, (_, i) => i)
  for (const i of all) waits.wake({ partitionCount: 100, resume: () => resumed.push(i), end() {} })
  assert.equal(resumed.length, 0, 'none runs inside the commit that wakes it')
  let turns = 0
  for (; resumed.length < all.length; turns++) await nextTurn()
  assert.deepEqual([resumed, turns >= 15], [all, true])
})
