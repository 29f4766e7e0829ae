/**
 * Goal: bench runs members with stateless brokers and shared objects, and all results are right.
 * Method: tiny trials. A wrong result would end the command with an error.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { Shell } from '../../test/main/cli/shell.ts'
import { totalsText, verdictText } from '../src/trial-report.ts'
import type { TrialResult } from '../src/trial-result.ts'

const SIZES = '--partitions 80 --extents 160 --callers 4 --shards 3 --workers 1 --waiting 4'
/** A broker that appends each of its ten objects in three calls. */
const METRICS = `waymark_calls_total{call="append",code="OK"} 30
waymark_call_rows_total{call="append"} 300
waymark_calls_total{call="newSharedObjectId",code="OK"} 10
waymark_calls_total{call="planFetch",code="OK"} 5
`

test("stateless nodes append the shared objects of a broker's metrics", async () => {
  await using shell = await Shell.open()
  writeFileSync(shell.path('metrics'), METRICS)
  // The metrics go before the config.
  writeFileSync(shell.path('config'), 'sharedObjects: false')
  const command = `waymark bench ${SIZES} -c config --mix-from metrics --nodes 3 --stateless 2`
  // On a busy machine, no call may end in the first trial.
  for (const time of ['0.5s', '4s', '30s']) {
    const result = await shell.json<TrialResult>(`${command} --time ${time}`)
    const { nodes, stateless, figures, object, capacity, waiting } = result
    assert.deepEqual([nodes, stateless, result.settings.sharedObjects], [3, 2, true])
    const roles = figures.nodes.map(one => (one.isStateless ? 'stateless' : one.shards.length))
    assert.deepEqual(roles, [1, 1, 1, 'stateless', 'stateless'])
    assert.equal(result.raisedAppendsPerSecond, undefined)
    if (capacity === null || !waiting?.maxMs) continue
    assert.deepEqual(object, { batches: 30, shards: 3 })
    assert.ok(result.statelessCpuUs > 0 && result.mainCpuUs + result.statelessCpuUs < result.cpuUs)
    assert.match(totalsText(result), /\non stateless nodes .*\non members' main threads /)
    assert.match(verdictText({ ...result, wasBusy: false }), /\nCapacity: .* brokers?\b/s)
    return
  }
  assert.fail('no object has reached a consumer')
})

test('at a fixed rate, the trial measures again at a higher one', async () => {
  await using shell = await Shell.open()
  const flags = '--mix append=1 --shared-objects --nodes 2 --stateless 1 --rate 10 --time 0.3s'
  const result = await shell.json<TrialResult>(`waymark bench ${SIZES} ${flags}`)
  assert.deepEqual([result.rate, typeof result.raisedAppendsPerSecond], [10, 'number'])
})
