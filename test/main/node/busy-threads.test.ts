/**
 * Goal: the status page's busy shares lie between 0 and 1, also when a counter overflows.
 * Method: made-up times. metrics.test.ts has real threads.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { busyShares } from '../../../src/main/node/busy-threads.ts'

test('a share is the time at work over the interval, and at most 1', () => {
  const before = { mainMs: 100.5, workersMs: [7, 2 ** 32 - 100, 0] }
  const now = { mainMs: 600.5, workersMs: [7, 100, 2500] }
  assert.deepEqual(busyShares(before, now, 2000), { mainBusy: 0.25, workersBusy: [0, 0.1, 1] })
})
