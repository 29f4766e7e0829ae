/**
 * Goal: one dead name server of two prevents no connection.
 * Method: the system's resolver on a kernel network that drops the first server's packets.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { skipFor } from '../../broker/test/peers.ts'
import { runScenario, whyNoNetwork } from './rig/isolate.ts'

const skip = skipFor(whyNoNetwork())

for (const [scenario, name] of [
  ['deadNameServer', 'a restarted member rejoins'],
  ['movedMember', 'the members find one whose address has changed'],
  ['slowBucketName', 'a store opens its bucket and uploads'],
] as const) {
  test(name, { skip }, async () => {
    assert.equal((await runScenario({ scenario })).failed, 0)
  })
}
