/**
 * Goal: the suite `cluster` runs each case in the place, and with the options, that its name says.
 * Method: its small mode, and the frames that the nodes send for a lookup.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CPU_US } from '../../bench/harness/counts.ts'
import { isInstalled } from '../../bench/store/peers/peers.ts'
import { benchSmall, casesOf } from './bench-program.ts'

test('lookups run on one node, on the leader and on a follower', async () => {
  const { figures } = await benchSmall(['cluster'])
  assert.deepEqual(casesOf(figures), {
    linearizable: isInstalled('lmdb') ? 11 : 9,
    options: 6,
    weaker: 9,
    leases: 6,
    'beside-commits': 6,
    attached: 6,
    mix: 2,
  })
  for (const { workload, variant, checked, details = {} } of figures) {
    assert.ok(details[CPU_US] > 0 && (checked > 0 || workload === 'mix'), variant)
  }
  const framesOf = (name: string): number =>
    figures.find(({ variant }) => variant === name)?.details?.frames ?? assert.fail(name)
  assert.equal(framesOf('1 caller, on one node'), 0)
  assert.ok(framesOf('1 caller, on the leader') >= 2)
  assert.ok(framesOf('1 caller, on a follower') >= 2)
  assert.ok(framesOf('1 caller, readLeases, on the leader') < 2)
})
