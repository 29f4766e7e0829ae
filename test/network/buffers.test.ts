/**
 * Goal: data that waits in the kernel's buffers or on a long link only delays a cluster.
 * Method: three members on a kernel network with delay and little bandwidth.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { skipFor } from '../../broker/test/peers.ts'
import { runScenario, whyNoNetwork } from './rig/isolate.ts'

const skip = skipFor(whyNoNetwork())
const electionTimeoutMs = 2000

test('a burst on thin links causes no election and no failure', { skip }, async () => {
  const { elections, failed } = await runScenario({ scenario: 'burst', electionTimeoutMs })
  assert.deepEqual({ elections, failed }, { elections: 0, failed: 0 })
})

test('a member that lacks 2.4 MB is not sent many copies', { skip }, async () => {
  const figures = await runScenario({ scenario: 'catchUp', electionTimeoutMs })
  assert.equal(figures.failed, 0)
  assert.ok(figures['MB sent'] < 10, JSON.stringify(figures))
})

test('linearizable reads succeed with 320 ms between the members', { skip }, async () => {
  assert.equal((await runScenario({ scenario: 'farReads', electionTimeoutMs })).failed, 0)
})

test('appends, fetches and waits succeed at that distance, also when stateless', {
  skip,
}, async () => {
  assert.equal((await runScenario({ scenario: 'farFetches', electionTimeoutMs })).failed, 0)
})
