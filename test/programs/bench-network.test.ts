/**
 * Goal: the suite `network` measures what its targets name.
 * Method: one round of the workloads that the tests of test/network do not run.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { skipFor } from '../../broker/test/peers.ts'
import { whyNoNetwork } from '../network/rig/isolate.ts'
import { benchSmall, casesOf, targetsWithoutValue } from './bench-program.ts'

const skip = skipFor(whyNoNetwork())

test('each workload has its figures, and no call beats the delay', { skip }, async () => {
  const workloads = ['round-trips', 'vanish-busy', 'slow-bucket', 'isolated']
  const { figures } = await benchSmall(['network', '--only', workloads.join()])
  assert.deepEqual(Object.keys(casesOf(figures)), workloads)
  assert.deepEqual(targetsWithoutValue(figures), [])
  const { 'round trip, ms': roundTripMs, ...calls } = figures[0].details ?? {}
  assert.equal(Object.keys(calls).length, 8)
  for (const [call, trips] of Object.entries(calls)) assert.ok(trips * roundTripMs > 90, call)
})
