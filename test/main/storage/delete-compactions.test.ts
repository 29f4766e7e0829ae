/**
 * Goal: a table that is mostly deletes is compacted until they are gone, and no longer.
 * Method: descriptions of tables over ranges of one-byte keys.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TableDescription } from '../../../src/codec/bucket/manifest.ts'
import {
  applyCompaction,
  type LevelState,
  pickCompaction,
} from '../../../src/main/storage/compaction-picker.ts'
import { FullCompaction } from '../../../src/main/storage/full-compaction.ts'

let lastId = 0

function table(level: number, rows: number, deletes: number, from = 1, to = 9): TableDescription {
  return {
    shard: '00000000-0000-4000-8000-000000000000',
    epoch: 1,
    id: ++lastId,
    level,
    sizeBytes: 1000,
    checksum: '',
    rows,
    deletes,
    smallestKey: Uint8Array.of(from),
    greatestKey: Uint8Array.of(to),
    smallestSequence: 1,
    greatestSequence: 10,
  }
}

function stateOf(...tables: TableDescription[]): LevelState {
  return { tables, compactionCursors: [] }
}

/** Carries out jobs until there is none. Deletes stay while a table lies below them. */
function jobsOf(start: LevelState): string[] {
  const jobs: string[] = []
  let state = start
  for (let job = pickCompaction(state); job !== undefined; job = pickCompaction(state)) {
    const { level, outputLevel, inputs, isMove, below } = job
    assert.ok(jobs.push(`${isMove ? 'move' : 'merge'} ${level} to ${outputLevel}`) < 20, `${jobs}`)
    const deletes = below.length === 0 ? 0 : inputs.reduce((sum, input) => sum + input.deletes, 0)
    state = applyCompaction(state, job, isMove ? [] : [table(outputLevel, deletes + 1, deletes)])
  }
  return jobs
}

test('deletes go down to the rows that they hide, and end there', () => {
  assert.deepEqual(jobsOf(stateOf(table(0, 5000, 5000), table(3, 5000, 0))), [
    'move 0 to 1',
    'move 1 to 2',
    'merge 2 to 3',
  ])
})

test('deletes with nothing below them are dropped in their level, also in the last', () => {
  assert.deepEqual(jobsOf(stateOf(table(0, 5000, 5000))), ['move 0 to 1', 'merge 1 to 1'])
  assert.deepEqual(jobsOf(stateOf(table(6, 5000, 2500))), ['merge 6 to 6'])
  const beside = table(2, 5000, 0, 20, 29)
  assert.deepEqual(jobsOf(stateOf(table(1, 5000, 5000), beside)), ['merge 1 to 1'])
})

test('all tables of level 0 go together, so that no older version gets above a delete', () => {
  const tables = [table(0, 10, 0), table(0, 5000, 5000), table(0, 5000, 0)]
  assert.deepEqual(pickCompaction(stateOf(...tables))?.inputs, tables)
})

test('few deletes, or a small share of the table or of the job, are left alone', () => {
  assert.equal(pickCompaction(stateOf(table(1, 999, 999))), undefined)
  assert.equal(pickCompaction(stateOf(table(1, 5000, 2499))), undefined)
  assert.equal(pickCompaction(stateOf(table(0, 1000, 1000), table(1, 100_000, 0))), undefined)
})

test('in a busy shard, a large job with extents waits until a quarter of it is deletes', () => {
  const over = (deletes: number, from = 1): LevelState =>
    stateOf(table(1, deletes, deletes, from), table(2, 300_000, 0))
  assert.equal(pickCompaction(over(99_999)), undefined)
  assert.ok(pickCompaction(over(100_000)))
  assert.ok(pickCompaction(over(5000), undefined, true), 'an idle shard')
  assert.ok(pickCompaction(over(5000, 2)), 'a table without extents')
})

test('few deletes are compacted if they hide many bytes, and much of the tables below', () => {
  const large = (level: number, rows: number, rowBytes: number): TableDescription => ({
    ...table(level, rows, 0),
    sizeBytes: rows * rowBytes,
  })
  assert.deepEqual(jobsOf(stateOf(table(0, 600, 600), large(0, 600, 50_000))), ['merge 0 to 1'])
  assert.deepEqual(jobsOf(stateOf(table(0, 600, 600), large(2, 600, 50_000))), [
    'move 0 to 1',
    'merge 1 to 2',
  ])
  assert.deepEqual(jobsOf(stateOf(table(0, 600, 600), large(1, 600, 5000))), [])
  assert.deepEqual(jobsOf(stateOf(table(0, 100, 100), large(1, 1000, 50_000))), [])
})

test("compact() writes an ancestor's tables anew, also when they are merged already", () => {
  for (const sizeBytes of [1000, 2 ** 30]) {
    const merged = { ...table(2, 10, 0), sizeBytes }
    const state = { ...stateOf(merged), lastSequence: 10 }
    assert.equal(new FullCompaction({ ...state, shard: merged.shard }).pick(state), undefined)
    const job = new FullCompaction({ ...state, shard: 'descendant' }).pick(state)
    assert.deepEqual([job?.inputs, job?.isMove], [[merged], false])
  }
})

test('deletes that an older snapshot would keep wait for its end', () => {
  const state = stateOf(table(1, 5000, 5000))
  assert.equal(pickCompaction(state, 9), undefined)
  assert.deepEqual(pickCompaction(state, 10)?.inputs, state.tables)
})
