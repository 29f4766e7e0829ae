/**
 * Goal: compact() packs the tables of a store that was merged in data format 3, and no data set
 * grows by that. Method: the small mode of the suite `tables`.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { benchSmall } from './bench-program.ts'

test('packs make no data set larger, and halve steady partitions', async () => {
  const { figures } = await benchSmall(['tables'])
  assert.equal(figures.length, 8)
  for (const { workload, details = {} } of figures) {
    const share = details['data format 4'] / details['data format 3']
    const most = { steady: 0.5, broker: 0.9 }[workload] ?? 1
    assert.ok(share <= most, `${workload}: ${share}`)
  }
})
