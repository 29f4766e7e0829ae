/**
 * Goal: a page of records has the same bytes with runs as from the merge alone.
 * Method: random tables and memtables with deletes, versions and long keys, at any snapshot, and
 * blocks with changed bytes. The plain way is a table's cursor without putRun().
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ROW_VERSION } from '../../../src/codec/rows.ts'
import { RecordsPlace } from '../../../src/shared/memtable/records-place.ts'
import { runRead } from '../../../src/shared/reads/index.ts'
import type { ScanRecordsArguments } from '../../../src/shared/reads/record-reads.ts'
import { TableRowCursor } from '../../../src/shared/tables/table-row-cursor.ts'
import { ShardView } from '../../../src/shared/view/shard-view.ts'
import { TableReader } from '../../codec/table/table-reader.ts'
import { Dice } from '../../support/dice.ts'
import { levelOf, tableOf, tablesOf } from '../../support/rows/tables.ts'
import { compareVersions, type Version } from '../../support/rows/versions.ts'
import { seedCount, seeds } from '../../support/seeds.ts'
import { memtableOf, tpOf } from './log-rows.ts'

const KEYS = 400
const places = ['a', 'b', 'c'].map(kind => new RecordsPlace(tpOf(0), Buffer.from(kind)))
const WHOLE = {
  ...{ place: places[1], lower: undefined, upper: undefined, reverse: false, values: true },
  ...{ limit: 1000, bytesMax: 1 << 20 },
}
/** Without the build's WebAssembly, the merge does all. */
const { RECORDS_BASE64 } = await import('../../../src/codec/table/records-binary.ts')
const skip = RECORDS_BASE64 === '' && 'this build has no WebAssembly'

/** Neighbours often differ only behind their first eight bytes, or in their length. */
function keyOf(number: number): Buffer {
  const tail = number % 41 === 0 ? 'z'.repeat(100 + (number % 40)) : 'y'.repeat(number % 3)
  return Buffer.from(
    `${String(number >> 2).padStart(3, '0')}--------${number & 2}${tail}${number & 1 ? '!' : ''}`,
  )
}

function versionOf(place: RecordsPlace, number: number, sequence: number, size: number): Version {
  const value =
    size < 0 ? Buffer.alloc(0) : Buffer.alloc(1 + size, number + sequence).fill(ROW_VERSION, 0, 1)
  return { key: place.rowKey(keyOf(number)).slice(), sequence, isDelete: size < 0, value }
}

function outcomeOf(view: ShardView, args: ScanRecordsArguments) {
  try {
    const { bytes, isEnd } = runRead(view, 'scanRecords', args)
    return { bytes: Buffer.from(bytes).toString('hex'), isEnd }
  } catch (error) {
    return (error as { code?: string }).code ?? error
  } finally {
    view.release()
  }
}

function plainOutcomeOf(view: ShardView, args: ScanRecordsArguments) {
  const { putRun } = TableRowCursor.prototype
  TableRowCursor.prototype.putRun = () => {}
  const outcome = outcomeOf(view, args)
  TableRowCursor.prototype.putRun = putRun
  return outcome
}

/** @returns a function that gives the rows of runs so far, and the tries */
function countRuns(t: TestContext): () => [rows: number, tries: number] {
  const counts: [number, number] = [0, 0]
  const { putRun } = TableRowCursor.prototype
  TableRowCursor.prototype.putRun = function (page, limit) {
    const { rowsLeft } = page
    putRun.call(this, page, limit)
    counts[0] += rowsLeft - page.rowsLeft
    counts[1]++
  }
  t.after(() => Object.assign(TableRowCursor.prototype, { putRun }))
  return () => counts
}

test('pages are those of the merge, at any snapshot', { skip }, t => {
  const runs = countRuns(t)
  for (const seed of seeds(seedCount('WAYMARK_PROPERTY_RUNS', 60))) {
    const dice = new Dice(seed)
    let sequence = dice.pick([0, 2 ** 40])
    const first = sequence
    const sourceOf = (percents: number[]): Version[] =>
      percents
        .flatMap(percent =>
          places.flatMap(place =>
            Array.from({ length: KEYS }, (_, number) => number)
              .filter(() => dice.chance(percent))
              .map(number => {
                const size = dice.chance(3) ? -1 : dice.pick([0, 5, 30, 30, 126, 127, 300])
                return versionOf(place, number, ++sequence, dice.chance(0.3) ? 9000 : size)
              }),
          ),
        )
        .sort(compareVersions)
    const options = { blockBytes: dice.pick([600, 4000, 8000]), version: 7 } as const
    const deep = levelOf(sourceOf([90, 4]), 1, 3, options)
    const newer = dice.chance(60) ? [tableOf(sourceOf([dice.pick([2, 40])]), options)] : []
    const memtables = dice.chance(50) ? [memtableOf(sourceOf([2]))] : []
    const tables = tablesOf([...newer, ...deep])
    const boundOf = () =>
      dice.chance(50) ? undefined : { key: keyOf(dice.below(KEYS)), isInclusive: dice.chance(50) }
    for (let i = 0; i < 40; i++) {
      const at = dice.chance(50) ? sequence : dice.whole(first + 400, sequence)
      const args = {
        ...{ ...WHOLE, lower: boundOf(), upper: boundOf(), values: dice.chance(80) },
        ...{ limit: dice.pick([1, 6, 50, 1000]), bytesMax: dice.pick([1, 900, 1 << 20]) },
      }
      const view = new ShardView(memtables, tables, at)
      assert.deepEqual(outcomeOf(view, args), plainOutcomeOf(view, args), `seed ${seed}, scan ${i}`)
    }
  }
  assert.ok(runs()[0] > 2000, `${runs()[0]} rows came from runs`)
})

test('a damaged row gives the same page or error as from the merge', { skip }, t => {
  const rows = Array.from({ length: 40 }, (_, number) => versionOf(places[1], 1 + number, 9, 12))
  const tables = tablesOf([tableOf(rows.sort(compareVersions), { blockBytes: 8000 })])
  const view = new ShardView([], tables, 9)
  const { readBlock } = TableReader.prototype
  const { mock } = t.mock.method(TableReader.prototype, 'readBlock')
  outcomeOf(view, WHOLE)
  const intact = readBlock.call(mock.calls[0].this as TableReader, 0)
  // Only the rows are damaged: a changed head would put the keys out of order, which no read checks.
  const firstRow = intact.length - rows.length * 20
  let errors = 0
  for (let at = firstRow; at < intact.length; at++) {
    const bytes = new Uint8Array(intact)
    bytes[at] = [0, 0x7f, 0xff][at % 3]
    mock.mockImplementation(() => bytes)
    const plain = plainOutcomeOf(view, WHOLE)
    assert.deepEqual(outcomeOf(view, WHOLE), plain, `byte ${at}`)
    if (typeof plain === 'string') errors++
  }
  assert.ok(errors > 20, `${errors} errors`)
})

test('sources whose keys alternate try few runs', { skip }, t => {
  const runs = countRuns(t)
  const numbers = Array.from({ length: KEYS }, (_, number) => number)
  const tables = [0, 1].map(parity =>
    tableOf(
      numbers
        .map(number => versionOf(places[1], number, 2 - parity, 9))
        .sort(compareVersions)
        .filter((_, i) => i % 2 === parity),
      { blockBytes: 4000 },
    ),
  )
  outcomeOf(new ShardView([], tablesOf(tables), 2), WHOLE)
  assert.deepEqual(runs(), [0, 1])
})
