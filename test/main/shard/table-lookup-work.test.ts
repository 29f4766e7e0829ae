/**
 * Goal: a lookup in cached tables asks no filter and no index, reads one block however many tables
 * are newer, and waits for memory once. Its hints cost no further block, and little memory.
 * Method: counts calls, and watches which cache lines of the block cache are loaded when.
 * @slow
 */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { LocatedExtent } from '../../../src/codec/located-extent.ts'
import { BlockCursor } from '../../../src/codec/table/block-cursor.ts'
import { BloomFilter } from '../../../src/codec/table/bloom-filter.ts'
import { TableIndex } from '../../../src/codec/table/table-index.ts'
import { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { FIRST_STOP } from '../../../src/shared/view/extent-trail.ts'
import { TableSearch } from '../../../src/shared/view/table-search.ts'
import { Random } from '../../support/random.ts'
import { PACKED, PLAIN } from '../../support/rows/tables.ts'
import { compareVersions, type Version } from '../../support/rows/versions.ts'
import {
  type CachedTable,
  CachedTables,
  deleteRow,
  extentRow,
  findBatch,
  findOne,
  type Query,
  tpOf,
  watchLoads,
} from './cached-tables.ts'

const PARTITIONS = 4
/** Extents of a partition in each run, the oldest first. The last one has no start in its table. */
const RUNS = [560, 280, 40, 5]
const TRUNCATED = 20

interface Scene {
  readonly shard: CachedTables
  readonly tables: CachedTable[]
  readonly logs: { place: ExtentsPlace; extents: LocatedExtent[] }[]
}

/** Two levels of two tables each, and two tables of level 0. The third run has a truncation. */
function sceneOf(sizeOf: () => number, layout = PACKED): Scene {
  const shard = new CachedTables(100)
  const logs: Scene['logs'] = Array.from({ length: PARTITIONS }, (_, i) => ({
    place: new ExtentsPlace(tpOf(1, i)),
    extents: [],
  }))
  const tables: CachedTable[] = []
  let sequence = 20_000
  for (const [run, count] of RUNS.entries()) {
    const rows: Version[] = []
    for (const { place, extents } of logs) {
      for (let left = count; left > 0; left--) {
        const base = (extents.at(-1)?.lastOffset ?? 99_999) + 1
        const { row, extent } = extentRow(place.tp, base, base + sizeOf() - 1, ++sequence)
        rows.push(row)
        extents.push(extent)
      }
      for (const { baseOffset } of extents.splice(0, run === 2 ? TRUNCATED : 0))
        rows.push(deleteRow(place.tp, baseOffset, ++sequence))
    }
    rows.sort(compareVersions)
    const parts = run < 2 ? [rows.splice(0, Math.floor(count * 1.5)), rows] : [rows]
    tables.unshift(...parts.map(part => shard.newTable(part, Math.max(0, 2 - run), 8192, layout)))
  }
  shard.install(tables)
  return { shard, tables, logs }
}

type Asked = Query & { readonly extent: LocatedExtent }

/** The lookups of consumers that read the logs from start to end. */
function inOrder({ shard, logs }: Scene): Asked[] {
  return logs.flatMap(({ place, extents }) =>
    extents.map(extent => ({ shard, place, offset: extent.baseOffset, extent })),
  )
}

function uniform(scene: Scene, count: number): Asked[] {
  const [all, random] = [inOrder(scene), new Random(3)]
  return Array.from({ length: count }, () => {
    const query = all[random.below(all.length)]
    return {
      ...query,
      offset: query.offset + random.below(query.extent.lastOffset - query.offset + 1),
    }
  })
}

function warmScene(sizeOf: () => number, layout = PACKED): Scene {
  const scene = sceneOf(sizeOf, layout)
  scene.shard.warm()
  for (const query of inOrder(scene))
    assert.deepEqual(findOne({ ...query, offset: query.extent.lastOffset }), query.extent)
  return scene
}

const even = (): number => 100
const random = new Random(8)
const uneven = (): number => 1 + random.below(2 ** random.below(11))

/** The average work of `count` lookups. */
function workOf(t: TestContext, { shard }: Scene, count: number, lookUp: () => void) {
  const [searches, filters, indexes, cursors, holds, loads, stores] = [
    t.mock.method(TableSearch.prototype, 'run'),
    t.mock.method(BloomFilter.prototype, 'mayContain'),
    t.mock.method(TableIndex.prototype, 'find'),
    t.mock.method(BlockCursor.prototype, 'reset'),
    t.mock.method(shard.blocks.cache, 'hold'),
    t.mock.method(Atomics, 'load'),
    t.mock.method(Atomics, 'store'),
  ]
  lookUp()
  const each = (...spies: { mock: { callCount(): number } }[]): number =>
    spies.reduce((sum, { mock }) => sum + mock.callCount(), 0) / count
  const work = {
    searches: each(searches, filters, indexes, cursors),
    blocks: each(holds),
    atomics: each(loads, stores),
  }
  t.mock.restoreAll()
  return work
}

/**
 * How often each lookup waits for the block cache's memory. Loads with no hold between them count
 * as one wait if they come before the lookup's hold; after it, each new cache line is one.
 */
function waitsOf({ shard }: Scene, queries: readonly Asked[]): number {
  const { frames } = shard.blocks.cache
  const lines = new Set<number>()
  let waits = queries.length
  watchLoads(shard, (address, value) => {
    if (frames.holds[0] !== 0 && !lines.has(address >> 6)) waits++
    lines.add(address >> 6)
    return value
  })
  for (const query of queries) {
    lines.clear()
    assert.deepEqual(findOne(query), query.extent)
  }
  return waits / queries.length
}

for (const [name, sizeOf, layout] of [
  ['even', even, PLAIN],
  ['uneven', uneven, PLAIN],
  ['packed', uneven, PACKED],
] as const) {
  test(`a lookup among ${name} extents holds one block, and asks no filter, index or cursor`, t => {
    const scene = warmScene(sizeOf, layout)
    const queries = uniform(scene, 256)
    const expected = queries.map(({ extent }) => extent)
    const single = workOf(t, scene, 256, () => assert.deepEqual(queries.map(findOne), expected))
    assert.deepEqual(single, { searches: 0, blocks: 1, atomics: 3 })
    const batches = [0, 64, 128, 192].map(from => queries.slice(from, from + 64))
    const batched = workOf(t, scene, 256, () =>
      assert.deepEqual(batches.flatMap(findBatch), expected),
    )
    assert.deepEqual(batched, { searches: 0, blocks: 1, atomics: 2 + 8 / 64 })
  })
}

test('a lookup mostly waits once: at any offset of even extents, and when it reads on', () => {
  for (const layout of [PLAIN, PACKED]) {
    const [regular, irregular] = [warmScene(even, layout), warmScene(uneven, layout)]
    const waits = [waitsOf(regular, uniform(regular, 500)), waitsOf(irregular, inOrder(irregular))]
    for (const one of waits) assert.ok(one < 1.5, `${one} waits`)
  }
})

test('a lookup goes on behind a table whose rows are about other offsets, without a search', t => {
  const scene = warmScene(even)
  const { shard, tables, logs } = scene
  const { place, extents } = logs[0]
  // One extent in place of two.
  const [first, second] = extents.splice(0, 2)
  const { row } = extentRow(place.tp, first.baseOffset, second.lastOffset, 10 ** 6)
  const replaced = [row, deleteRow(place.tp, second.baseOffset, 10 ** 6 + 1)]
  shard.install([shard.newTable(replaced, 0, 8192), ...tables])
  shard.warm()
  const queries = inOrder(scene).slice(0, 64)
  const expected = queries.map(({ extent }) => extent)
  findOne(queries[0])
  for (const lookUp of [() => queries.map(findOne), () => findBatch(queries)]) {
    const { searches, blocks } = workOf(t, scene, 64, () => assert.deepEqual(lookUp(), expected))
    assert.deepEqual({ searches, blocks }, { searches: 0, blocks: 2 })
  }
})

test('what a trail has learned outlives a flush, and its size goes by the tables', t => {
  const scene = warmScene(even)
  const { shard, tables, logs } = scene
  const { row } = extentRow(tpOf(1, 0), 10 ** 7, 10 ** 7, 10 ** 6)
  shard.install([shard.newTable([row], 0, 8192), ...tables])
  const queries = uniform(scene, 100)
  assert.equal(workOf(t, scene, 100, () => queries.map(findOne)).searches, 0)
  shard.install(tables.slice(0, 1))
  for (const { place } of logs) {
    findOne({ shard, place, offset: 0 })
    assert.ok(place.trail.length <= FIRST_STOP + 13, `${place.trail.length} numbers for one table`)
  }
})

test('a first lookup reads only the block with its row, and those of tables that have no start', () => {
  const scene = sceneOf(even)
  const { shard } = scene
  const queries = inOrder(scene).filter(({ place }) => place === scene.logs[1].place)
  for (const { place, offset, extent } of queries) {
    shard.cache.beginRequest()
    shard.workerReads = 0
    const search = new TableSearch(
      shard.tablesOnWorker,
      new ExtentsPlace(place.tp),
      offset,
      shard.sequence,
      -1,
    )
    assert.deepEqual(search.find(), extent)
    assert.equal(
      shard.workerReads,
      queries.slice(-RUNS[3]).some(one => one.extent === extent) ? 1 : 2,
    )
  }
})
