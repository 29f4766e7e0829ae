/**
 * Goal: while a broker sheds writes, its maintenance leaves most of the link to producers, and ends.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BucketSigns } from '../../../src/shared/bucket/bucket-signs.ts'
import { caseOf } from './cases.ts'
import { play } from './play.ts'
import { breachesOf } from './verdict.ts'

const ROUND = { crumbs: 30, crumbWidth: 192, crumbBytes: 2600, levelling: true }

for (const broker of ['log', 'own'] as const) {
  test(`maintenance gives way in an overload: ${broker}`, async t => {
    const reports = t.mock.method(BucketSigns.prototype, 'noteOverload').mock
    const scenario = { ...caseOf('thin-link', broker).scenario, ...ROUND }
    const bounds = {
      least: { ackedMBs: 0.32 },
      most: { timeouts: 0, roundErrors: 0, roundMs: 400_000 },
    }
    assert.deepEqual(breachesOf(await play(scenario), { scenario, ...bounds }), [])
    assert.ok(reports.callCount() > 0, 'the broker tells the store of its refusals')
  })
}
