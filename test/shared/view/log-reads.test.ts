/**
 * Goal: walks and searches for timestamps answer as plain loops over the log do, wherever its rows
 * are; a walk needs the merge only between blocks; and a search reads one block of extents.
 * Method: random appends, truncations, replacements, removals and reused partitions, cut into
 * memtables, tables and levels with all their versions, and read at the newest and at older
 * sequences. Moves of the merge, visits and blocks are counted.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { ROW_TYPE } from '../../../src/codec/keys.ts'
import { extentTimestamp } from '../../../src/codec/rows.ts'
import { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { rowVisits } from '../../../src/shared/memtable/row-visits.ts'
import { runRead } from '../../../src/shared/reads/index.ts'
import { compactionInfoOf } from '../../../src/shared/reads/log-walks.ts'
import { MergedScan } from '../../../src/shared/view/merged-scan.ts'
import { ShardView } from '../../../src/shared/view/shard-view.ts'
import { Dice } from '../../support/dice.ts'
import {
  answerOf,
  appended,
  drawQuestion,
  EMPTY_LOG,
  LOG_READS,
  type Log,
  type LogRead,
  type Question,
} from '../../support/model/log-history.ts'
import {
  LAYOUTS,
  levelOf,
  type TableOptions,
  tableOf,
  tablesOf,
} from '../../support/rows/tables.ts'
import { compareVersions, type Version } from '../../support/rows/versions.ts'
import { seedCount, seeds } from '../../support/seeds.ts'
import { idsOf, memtableOf, nextLog, rowsOf, tpOf } from './log-rows.ts'

const PARTITIONS = 4
const WRITES = 120
const SEEDS = seedCount('WAYMARK_PROPERTY_RUNS', 12)

function only<T>([answer]: (T | MetastoreError)[]): T {
  if (answer instanceof MetastoreError) throw answer
  return answer
}

const READS: Record<LogRead, (view: ShardView, tp: Uint8Array, question: Question) => unknown> = {
  getOffsets: (view, tp) => runRead(view, 'getOffsets', new ExtentsPlace(tp)),
  findByOffset: (view, tp, { minOffset }) =>
    runRead(view, 'findByOffset', { place: new ExtentsPlace(tp), offset: minOffset }),
  findByTimestamp: (view, tp, question) => runRead(view, 'findByTimestamp', { tp, ...question }),
  listExtents: (view, tp, question) => runRead(view, 'listExtents', { tp, ...question }),
  getOffsetForBytes: (view, tp, { bytes }) => runRead(view, 'getOffsetForBytes', { tp, bytes }),
  getCompactionInfo(view, tp, { minOffset }) {
    const parts = runRead(view, 'walkDirt', [{ tp, minOffset, tombstoneRemovalBound: 0 }])
    const { dirtyRatio, earliestDirtyTimestamp } = compactionInfoOf(only(parts))
    return [dirtyRatio, earliestDirtyTimestamp]
  },
  getLevelingInfo: (view, tp, question) =>
    only(runRead(view, 'walkSmallRuns', [{ tp, ...question, maxRangeBytes: 2 ** 52 }])).ranges,
}

function read(view: ShardView, name: LogRead, partition: number, question: Question): unknown {
  try {
    return READS[name](view, tpOf(partition), question)
  } catch (error) {
    if (error instanceof MetastoreError) return error.code
    throw error
  } finally {
    view.release()
  }
}

/** @param parts newest first: two memtables, two tables of level 0, and levels */
function viewsOf(parts: Version[][], options: TableOptions): (sequence: number) => ShardView {
  const memtables = parts.slice(0, 2).map(memtableOf)
  const all = { timestampOf: extentTimestamp, ...options }
  const handles = parts.slice(2).flatMap((versions, i) => {
    if (versions.length === 0) return []
    const sorted = versions.toSorted(compareVersions)
    return i < 2 ? [tableOf(sorted, all)] : levelOf(sorted, i - 1, 3, all)
  })
  const tables = tablesOf(handles)
  return sequence => new ShardView(memtables, tables, sequence)
}

test('reads of logs answer as plain loops do, in any history and at any snapshot', () => {
  for (const seed of seeds(SEEDS)) {
    const dice = new Dice(seed)
    const states: (Log | undefined)[][] = [new Array(PARTITIONS).fill(undefined)]
    // Some sources are empty, so that others have long histories.
    const cuts = Array.from({ length: 5 }, () => (dice.chance(40) ? 0 : dice.below(WRITES)))
    if (seed % 2 === 0) cuts.fill(WRITES + 1, 0, 2)
    const parts: Version[][] = Array.from({ length: 6 }, () => [])
    for (let sequence = 1; sequence <= WRITES; sequence++) {
      const partition = dice.chance(60) ? 1 : dice.below(PARTITIONS)
      const before = states[sequence - 1][partition]
      const after = nextLog(before, dice)
      states.push(states[sequence - 1].with(partition, after))
      const age = cuts.filter(cut => sequence < cut).length
      parts[age].push(...rowsOf(partition, before, after, sequence))
    }
    const blockBytes = dice.pick([300, 1000, 4000])
    const views = LAYOUTS.map(layout => viewsOf(parts, { ...layout, blockBytes }))
    for (let i = 0; i < 50; i++) {
      const sequence = dice.chance(50) ? WRITES : dice.whole(1, WRITES)
      const partition = dice.chance(60) ? 1 : dice.below(PARTITIONS)
      const log = states[sequence][partition]
      for (const name of [...LOG_READS, ...new Array<LogRead>(4).fill('findByTimestamp')]) {
        const question = drawQuestion(log ?? EMPTY_LOG, dice)
        const what = `seed ${seed}: ${name} of ${partition} at ${sequence}`
        const expected = answerOf(name, log, question)
        for (const viewAt of views)
          assert.deepEqual(read(viewAt(sequence), name, partition, question), expected, what)
      }
    }
  }
})

/** Logs of appends in the order of time. Each source has 400 extents of each partition. */
function appendsOnly(options: TableOptions): { view: ShardView; log: Log } {
  const dice = new Dice(1)
  const logs: (Log | undefined)[] = []
  const parts: Version[][] = []
  let sequence = 0
  for (let source = 0; source < 6; source++) {
    parts.unshift([])
    for (let partition = 0; partition < 3; partition++) {
      const before = logs[partition]
      const drawn = appended(before ?? EMPTY_LOG, dice, idsOf(dice, 400))
      const extents = drawn.extents.map(
        (extent, i) => before?.extents[i] ?? { ...extent, maxTimestamp: 1000 + i },
      )
      logs[partition] = { ...drawn, extents }
      parts[0].push(...rowsOf(partition, before, logs[partition], ++sequence))
    }
  }
  return { view: viewsOf(parts, { blockBytes: 4096, ...options })(sequence), log: logs[1] as Log }
}

test('a walk needs the merge only between blocks, and counts each row as a visit', t => {
  const { view, log } = appendsOnly({})
  const { length } = log.extents
  const moves = (['next', 'prev'] as const).map(name => t.mock.method(MergedScan.prototype, name))
  const all = { ...drawQuestion(log, new Dice(1)), minOffset: 0, maxOffset: 2 ** 52, limit: length }
  const half = log.extents.slice(length / 2).reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  for (const [name, question, rows] of [
    ['listExtents', { ...all, reverse: false }, length],
    ['listExtents', { ...all, reverse: true }, length],
    ['getCompactionInfo', all, length],
    ['getLevelingInfo', all, length],
    ['getOffsetForBytes', { ...all, bytes: half }, length / 2],
  ] as const) {
    for (const { mock } of moves) mock.resetCalls()
    const before = rowVisits.count
    assert.deepEqual(read(view, name, 1, question), answerOf(name, log, question))
    const visits = rowVisits.count - before
    const merged = moves[0].mock.callCount() + moves[1].mock.callCount()
    assert.ok(visits >= rows && visits < rows + 20, `${name}: ${visits} visits of ${rows} rows`)
    assert.ok(merged < rows / 20, `${name}: ${merged} moves of the merge for ${rows} rows`)
  }
})

test('a search for a timestamp reads one block of extents', () => {
  const blocks = new Set<string>()
  const { view, log } = appendsOnly({
    onBlock: (block, { name }) => blocks.add(`${name} ${block}`),
  })
  const question = { ...drawQuestion(log, new Dice(1)), minOffset: 0 }
  // The block with the rows of partitions is the same for all searches, and stays in a cache.
  view.get(Uint8Array.of(ROW_TYPE.partition, ...tpOf(1)))
  const [ofPartitions] = blocks
  const inTables = log.extents.slice(0, 1600).filter((_, i) => i % 7 === 0)
  let total = 0
  for (const extent of inTables) {
    blocks.clear()
    const found = read(view, 'findByTimestamp', 1, { ...question, timestamp: extent.maxTimestamp })
    assert.deepEqual(found, extent)
    blocks.delete(ofPartitions)
    total += blocks.size
  }
  assert.ok(total <= 1.1 * inTables.length, `${total} blocks for ${inTables.length} searches`)
})
