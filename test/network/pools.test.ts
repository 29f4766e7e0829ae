/**
 * Goal: uploads do not try one dead connection after another.
 * Method: a kernel network drops the packets of a full pool, and counts the sockets with stuck data.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { skipFor } from '../../broker/test/peers.ts'
import { runScenario, whyNoNetwork } from './rig/isolate.ts'

const skip = skipFor(whyNoNetwork())

test('hedges leave a pool that has died silently', { skip }, async () => {
  const figures = await runScenario({ scenario: 'deadPool' })
  // Each I/O thread has a pool, so each of the three uploads may meet one dead connection.
  assert.ok([1, 2, 3].includes(figures['dead connections used']), JSON.stringify(figures))
})

test('without hedges, a dead connection is given up and a slow one is not', { skip }, async () => {
  assert.deepEqual(await runScenario({ scenario: 'slowOrDead' }), { 'found dead': 1 })
})
