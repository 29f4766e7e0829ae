/**
 * Goal: the suite `scale` keeps working, reuses its stores and draws what it has measured. Method:
 * its small mode, which checks every answer, and a chart of made-up figures.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { CPU_US } from '../../bench/harness/counts.ts'
import type { Figure } from '../../bench/harness/measure.ts'
import { chartOf } from '../../bench/scale/chart.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { benchSmall, casesOf, targetsWithoutValue } from './bench-program.ts'

const CASES = {
  ...{ uniform: 8, hot: 8, sequential: 8, footprint: 2, caller: 4, 'large-cache': 6, growth: 8 },
  ...{ 'hot-shard': 1, timestamps: 1, walks: 4, 'beside-commits': 5, 'beside-misses': 3 },
  ...{ partitions: 2, retention: 2, recovery: 1, sustained: 1, rewritten: 4, paged: 4 },
  ...{ 'wide-objects': 1, 'steady-state': 1, fetch: 2 },
}

test('the small mode runs every case, and a later run reuses the stores', async t => {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const [stores, svg] = ['stores', 'chart.svg'].map(name => join(directory, name))
  const { figures, setUp, stdout } = await benchSmall(['scale', '--stores', stores, '--svg', svg])
  assert.deepEqual(casesOf(figures.filter(({ store }) => store === 'waymark')), CASES)
  for (const { variant, checked, median } of figures) {
    assert.ok(checked > 0 && median > 0 && Number.isFinite(median), variant)
  }
  for (const { details = {}, variant } of figures.filter(one => /fetch|large/.test(one.workload))) {
    assert.ok('resident MB' in details, variant)
  }
  const targets = figures.flatMap(figure => figure.targets ?? [])
  assert.equal(targets.length, 30)
  if (process.platform === 'linux') assert.deepEqual(targetsWithoutValue(figures), [])
  // A target beside a peer has a value, or says how to get one.
  for (const { reached, reason } of targets.filter(({ beside }) => beside === 'lmdb')) {
    assert.ok(reached === undefined ? stdout.includes(`because ${reason}`) : reached > 0)
  }
  const footprints = figures.filter(({ workload }) => workload === 'footprint')
  assert.equal(footprints.length, 2 * setUp.stores.length)
  for (const { details = {} } of footprints) assert.ok(details['bytes an extent'] > 10)
  const dots = readFileSync(svg, 'utf8').match(/<circle/g) ?? []
  assert.equal(dots.length, 3 * 2 * (setUp.stores.length + 2))

  // A link in a local cache would be truncated by a copy's compaction.
  const kept = readdirSync(stores, { recursive: true, encoding: 'utf8' })
  const tables = kept.filter(name => name.startsWith('waymark') && name.endsWith('.sst'))
  assert.ok(tables.length > 0)
  for (const name of tables) {
    assert.ok(name.includes('bucket') && statSync(join(stores, name)).size > 0, name)
  }
  // The first run has committed to a copy of this store: the offsets are checked again.
  const again = ['--only', 'beside-misses', '--cases', 'alone', '--peers', 'none']
  assert.doesNotMatch((await benchSmall(['scale', '--stores', stores, ...again])).stdout, /Filling/)
  assert.deepEqual(readdirSync(stores, { recursive: true }), kept)
})

test("the chart has a peer's fastest call, on logarithmic axes", () => {
  const shapes = [1, 10, 100].map(length => ({ partitions: 1e6, length }))
  const figureOf = (call: string, millions: number, us: number): Partial<Figure> => ({
    ...{ workload: 'hot', store: 'lmdb', variant: `${call}, ${millions} million extents` },
    details: { [CPU_US]: us },
  })
  const figures = [1, 10, 100].flatMap(n => [figureOf('slow', n, 150), figureOf('fast', n, n)])
  const svg = chartOf(figures as Figure[], shapes)
  const dots = [...svg.matchAll(/cx="(.*?)" cy="(.*?)"/g)].map(([, x, y]) => [Number(x), Number(y)])
  assert.equal(dots.length, 3)
  for (const [axis, sign] of [1, -1].entries()) {
    const [first, second] = [1, 2].map(i => sign * (dots[i][axis] - dots[i - 1][axis]))
    assert.ok(first > 50 && Math.abs(first - second) < 0.3, `${first} and ${second}`)
  }
  assert.doesNotMatch(svg, /Uniform|RocksDB|NaN/)
  assert.throws(() => chartOf([], shapes), /--svg needs cases of uniform, hot, sequential/)
})
