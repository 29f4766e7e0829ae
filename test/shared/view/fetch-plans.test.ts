/**
 * Goal: fetches and getOffsets answer as plain loops over the log do, whatever their places have
 * remembered, and take their short ways.
 * Method: random appends, truncations, replacements, removals and reused partitions, among flushes
 * and compactions that drop deletes. Some places are used often, and some seldom.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toHex } from '../../../src/codec/bytes.ts'
import { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { runRead } from '../../../src/shared/reads/index.ts'
import type { TableHandle } from '../../../src/shared/tables/table-handle.ts'
import { ShardView } from '../../../src/shared/view/shard-view.ts'
import { TableSearch } from '../../../src/shared/view/table-search.ts'
import { Dice } from '../../support/dice.ts'
import { appended, EMPTY_LOG, type Log } from '../../support/model/log-history.ts'
import { LAYOUTS, type TableOptions, tableOf, tablesOf } from '../../support/rows/tables.ts'
import { compareVersions, type Version } from '../../support/rows/versions.ts'
import { seedCount, seeds } from '../../support/seeds.ts'
import { idsOf, insertAll, nextLog, rowsOf, tpOf } from './log-rows.ts'

const PARTITIONS = 3
const call = { maxBytes: 2 ** 40, extentsMax: 100_000 }

/** A shard's sources, and its logs at each sequence. */
class Tree {
  readonly states: (Log | undefined)[][] = [new Array(PARTITIONS).fill(undefined)]
  /** Older sequences have lost their rows. */
  oldest = 0
  readonly #options: TableOptions
  readonly #memtables: { memtable: Memtable; rows: Version[] }[] = []
  readonly #flushed: Version[] = []
  #tables = tablesOf([], 0)

  constructor(options: TableOptions) {
    this.#options = options
    this.freeze()
  }

  get sequence(): number {
    return this.states.length - 1
  }

  write(partition: number, change: (log: Log | undefined) => Log | undefined): void {
    const logs = this.states[this.sequence]
    const after = change(logs[partition])
    this.states.push(logs.with(partition, after))
    const rows = rowsOf(partition, logs[partition], after, this.sequence)
    insertAll(this.#memtables[0].memtable, rows)
    this.#memtables[0].rows.push(...rows)
  }

  freeze(): void {
    this.#memtables.unshift({ memtable: new Memtable(new SharedArrayBuffer(2 ** 20)), rows: [] })
  }

  /** Flushes the frozen memtables. */
  flush(): void {
    for (const { rows } of this.#memtables.splice(1).reverse()) {
      this.#flushed.push(...rows)
      this.#install(rows, this.#tables.all)
    }
  }

  compact(): void {
    const newest = new Map(this.#flushed.map(row => [toHex(row.key), row]))
    this.#install(
      [...newest.values()].filter(row => !row.isDelete),
      [],
    )
    this.oldest = this.#tables.lastSequence
  }

  #install(rows: Version[], older: readonly TableHandle[]): void {
    const made = rows.length === 0 ? [] : [tableOf(rows.toSorted(compareVersions), this.#options)]
    this.#tables = tablesOf([...made, ...older], this.#flushed.at(-1)?.sequence ?? 0)
  }

  view(sequence = this.sequence): ShardView {
    return new ShardView(
      this.#memtables.map(one => one.memtable),
      this.#tables,
      sequence,
    )
  }
}

function planOf(log: Log, offset: number, maxBytes: number): Log {
  let sizeBytes = 0
  const extents = log.extents.filter(extent => {
    if (extent.lastOffset < offset || sizeBytes >= maxBytes) return false
    sizeBytes += extent.sizeBytes
    return true
  })
  return { ...log, extents }
}

test('plans are those of plain loops, and lists those of the merge, in any history and at any snapshot', () => {
  for (const seed of seeds(seedCount('WAYMARK_PROPERTY_RUNS', 12))) {
    const dice = new Dice(seed)
    const tree = new Tree({ ...LAYOUTS[seed % LAYOUTS.length], blockBytes: 4000 })
    const readers = [60, 10].flatMap(percent =>
      tree.states[0].map((_, partition) => ({
        percent,
        partition,
        place: new ExtentsPlace(tpOf(partition)),
      })),
    )
    while (tree.sequence < 150) {
      tree.write(dice.below(PARTITIONS), log => nextLog(log, dice))
      if (dice.chance(12)) tree.freeze()
      if (dice.chance(12)) tree.flush()
      if (dice.chance(3)) tree.compact()
      for (const { partition, place } of readers.filter(({ percent }) => dice.chance(percent))) {
        const sequence = Math.max(tree.oldest, tree.sequence - dice.pick([0, 0, 1, 3, 20]))
        const log = tree.states[sequence][partition] ?? EMPTY_LOG
        const offset = dice.whole(log.startOffset, log.nextOffset)
        const maxBytes = dice.pick([1, 3000, 20_000])
        const query = { place, offset, maxBytes, call }
        const { plans } = runRead(tree.view(sequence), 'planFetch', [query])
        assert.deepEqual(plans, [planOf(log, offset, maxBytes)], `seed ${seed} at ${sequence}`)
        if (log.extents.length === 0) continue
        const minOffset = dice.below(log.nextOffset + 2)
        const list = {
          ...{ tp: place.tp, minOffset, maxOffset: minOffset + dice.pick([0, 30, 1e9]) },
          ...{ limit: dice.pick([1, 3, 100]), reverse: false, includeObject: dice.chance(50) },
        }
        assert.deepEqual(
          runRead(tree.view(sequence), 'listExtents', { ...list, place }),
          runRead(tree.view(sequence), 'listExtents', list),
          `seed ${seed} at ${sequence}`,
        )
      }
    }
  }
})

test('the ends of a log are searched once, while only appends follow', t => {
  const dice = new Dice(1)
  const tree = new Tree({})
  const place = new ExtentsPlace(tpOf(0))
  const searches = t.mock.method(ShardView.prototype, 'version').mock
  for (let round = 0; round < 20; round++) {
    tree.write(0, log => appended(log ?? EMPTY_LOG, dice, idsOf(dice, 3)))
    tree.write(1, log => nextLog(log, dice))
    if (round % 5 === 0) tree.freeze()
    const { nextOffset } = runRead(tree.view(), 'getOffsets', place)
    assert.equal(nextOffset, tree.states[tree.sequence][0]?.nextOffset)
    tree.flush()
    runRead(tree.view(), 'planFetch', [{ place, offset: nextOffset, maxBytes: 1, call }])
  }
  assert.equal(searches.callCount(), 1)
})

test('a backlog takes its packs from the directory, without a search', t => {
  const dice = new Dice(1)
  const tree = new Tree({ version: 7, packRows: { min: 2, max: 20 } })
  const log = appended(EMPTY_LOG, dice, idsOf(dice, 200))
  tree.write(0, () => log)
  tree.freeze()
  tree.flush()
  const lookups = t.mock.method(TableSearch.prototype, 'run').mock
  const query = { place: new ExtentsPlace(tpOf(0)), offset: 0, maxBytes: call.maxBytes, call }
  assert.deepEqual(runRead(tree.view(), 'planFetch', [query]).plans, [log])
  assert.equal(lookups.callCount(), 0)
})

test('a walk takes from a newer pack only what its lookup has shown', () => {
  // The older pack has the extents 0 to 19. The newer one reaches past it, to a replaced extent.
  for (const from of [1, 10]) {
    const dice = new Dice(1)
    const tree = new Tree({ version: 7, packRows: { min: 2, max: 20 } })
    let log = appended(EMPTY_LOG, dice, idsOf(dice, 40))
    for (const [first, last] of [
      [0, 39],
      [from, 20],
      [20, 20],
    ]) {
      const [objectId] = idsOf(dice, 1)
      const extents = log.extents.map((one, i) =>
        first <= i && i <= last ? { ...one, objectId } : one,
      )
      log = { ...log, extents }
      tree.write(0, () => log)
      tree.freeze()
      tree.flush()
    }
    const query = { place: new ExtentsPlace(tpOf(0)), offset: 0, maxBytes: call.maxBytes, call }
    assert.deepEqual(runRead(tree.view(), 'planFetch', [query]).plans, [log])
  }
})

test('a run ends where the log of its snapshot ends', () => {
  const dice = new Dice(1)
  const tree = new Tree({ version: 7, packRows: { min: 2, max: 20 } })
  const first = appended(EMPTY_LOG, dice, idsOf(dice, 50))
  tree.write(0, () => first)
  tree.write(0, () => appended(first, dice, idsOf(dice, 50)))
  tree.freeze()
  tree.flush()
  const place = new ExtentsPlace(tpOf(0))
  const query = { tp: place.tp, place, minOffset: 0, maxOffset: 2 ** 40, limit: 1000 }
  const list = { ...query, reverse: false, includeObject: false }
  assert.equal(runRead(tree.view(1), 'listExtents', list).extents.length, 50)
})
