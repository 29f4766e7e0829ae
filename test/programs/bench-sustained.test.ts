/**
 * Goal: the published run of sustained commits keeps working, and has what its table needs.
 * Method: its small mode, which checks the answers of Waymark, and of RocksDB if that is installed.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WAYMARK } from '../../bench/harness/measure.ts'
import { argumentsOf } from '../../bench/publish/runs.ts'
import { ROCKSDB } from '../../bench/store/peers/peers.ts'
import { benchSmall, casesOf } from './bench-program.ts'

test("the small mode has a broker's shapes, each beside RocksDB's ways", async () => {
  const { figures, setUp } = await benchSmall(argumentsOf('sustained'))
  const own = figures.filter(({ store }) => store === WAYMARK)
  assert.deepEqual(
    own.map(({ workload, variant }) => `${workload}: ${variant}`),
    [
      'sustained: addObjects of 50 extents',
      'wide-objects: addObjects of 200 extents',
      'steady-state: addObjects of 200 extents, setStartOffset',
    ],
  )
  for (const { variant, checked, median } of figures) {
    assert.ok(checked > 0 && median > 0 && Number.isFinite(median), variant)
  }
  const hasPeer = setUp.stores.some(({ name }) => name === ROCKSDB)
  assert.deepEqual(
    casesOf(figures.filter(({ store }) => store === ROCKSDB)),
    hasPeer ? { sustained: 1, 'wide-objects': 1, 'steady-state': 2 } : {},
  )
  for (const { ratio } of own) assert.equal(ratio !== undefined, hasPeer)
})
