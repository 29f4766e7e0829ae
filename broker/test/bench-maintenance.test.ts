/**
 * Goal: the benchmark of maintain() keeps working. Method: it runs in its small mode.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { benchSmall, casesOf } from '../../test/programs/bench-program.ts'

test('each load gets its CPU time, its requests and its dollars', async () => {
  const { figures } = await benchSmall(['maintenance'])
  assert.deepEqual(casesOf(figures), { merge: 4 })
  for (const { variant, details = {} } of figures) {
    for (const name of ['cores', 'GETs a second', 'PUTs a second', 'dollars a month']) {
      assert.ok(details[name] > 0, `${variant}: ${name}`)
    }
  }
})
