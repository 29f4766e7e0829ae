/**
 * Goal: the benchmark of the data path keeps working, and its floor makes the same requests.
 * Method: it runs in its small mode.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { benchSmall, casesOf } from '../../test/programs/bench-program.ts'

test('each phase gets its CPU time, beside its floor', async () => {
  const { figures } = await benchSmall(['bytes'])
  assert.deepEqual(casesOf(figures), { produce: 2, follow: 2, merge: 2, sum: 2 })
  for (const { workload, details = {} } of figures) {
    assert.ok(details['ms a MB'] > 0 && details['times the floor'] > 0, workload)
    assert.equal(details.PUTs > 0, workload !== 'follow')
    assert.equal(details.GETs > 0, workload !== 'produce')
  }
  // Each of three members reads each of three uploads once.
  assert.equal(figures.find(({ workload }) => workload === 'merge')?.details?.GETs, 9)
})
