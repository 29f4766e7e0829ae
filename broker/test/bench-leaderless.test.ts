/**
 * Goal: the benchmark of LeaderlessLog keeps working, and counts the requests of both brokers.
 * Method: it runs in its small mode, in which it checks each offset and checksum.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CPU_US } from '../../bench/harness/counts.ts'
import { benchSmall, casesOf } from '../../test/programs/bench-program.ts'
import { GETS, PUTS } from '../bench/leaderless/names.ts'

test('each load gets its CPU time and its requests', async () => {
  const { figures } = await benchSmall(['leaderless'])
  assert.deepEqual(casesOf(figures), { produce: 4, follow: 4, backlog: 4 })
  for (const { workload, variant, details = {} } of figures) {
    const requests = details[workload === 'backlog' ? GETS : PUTS]
    assert.ok(details[CPU_US] > 0 && requests > 0, `${workload}, ${variant}`)
  }
})
