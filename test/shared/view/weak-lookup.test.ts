/**
 * Goal: lookups with hints are right on a weakly ordered processor, and so are later lookups with
 * the hints that these have left.
 * Method: as in weak-order.test.ts. A reader takes its hints beside the writer, and then gets a
 * snapshot that has the write.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { extentInMemtables } from '../../../src/shared/view/memtable-lookup.ts'
import { Random } from '../../support/random.ts'
import { besideWriter } from '../memtable/weak-memory.ts'
import { type Answer, lookUpBatch, placeOf, type Row, write } from './extent-history.ts'

/** No word of a key may look like an address. */
const FIRST = 1_000_000
const SNAPSHOT = 5
const extent = (rank: number, from = 0, to = 9): Row => ({
  partition: 0,
  base: FIRST + 10 * rank + from,
  last: FIRST + 10 * rank + to,
})
const log = (count: number) => Array.from({ length: count }, (_, rank) => extent(rank))
const deleteOf = ({ partition, base }: Row): Row => ({ partition, base })
const OTHER = { ...extent(0), partition: 1 }

/** The rows of the snapshot, and those of the next write. An older memtable has extent -1. */
const SCENES: Record<string, [visible: Row[], written: Row[]]> = {
  'the first row of a list': [[OTHER], [extent(0)]],
  'the first rows of two lists': [[{ ...OTHER, partition: 2 }], [OTHER, deleteOf(extent(-1))]],
  'a delete before the first row': [log(3), [deleteOf(extent(-1))]],
  'a replacement before the first row': [log(12), [extent(-1, 0, 4), extent(-1, 5)]],
  'an append to a short list': [log(3), [extent(3)]],
  'the row that brings the lanes': [log(8), [extent(8)]],
  'an append within a block': [log(12), [extent(12)]],
  'a row that grows the block': [log(16), [extent(16)]],
  'a row that begins a block and a lane': [log(333), [extent(333)]],
  'a replacement that moves entries': [log(12), [extent(9, 0, 4), extent(9, 5)]],
  'a replacement that splits a full block': [log(64), [extent(60, 0, 4), extent(60, 5)]],
  'a merge': [log(12), [extent(8, 0, 29), deleteOf(extent(9)), deleteOf(extent(10))]],
}

for (const [scene, [visible, written]] of Object.entries(SCENES)) {
  test(`offsets are looked up beside ${scene}`, () => {
    const older = new Memtable(new SharedArrayBuffer(65_536))
    write(older, [extent(-1)], 1)
    const memory = new SharedArrayBuffer(128 * 1024)
    write(new Memtable(memory), visible, SNAPSHOT)
    const weak = besideWriter(memory, memtable => write(memtable, written, SNAPSHOT + 1))
    const near = [extent(-1), visible[0], ...visible.slice(-2), ...written]
    const offsets = near.flatMap(({ base }) => [base + 7, base])
    const writes = [
      [1, [extent(-1)]],
      [SNAPSHOT, visible],
      [SNAPSHOT + 1, written],
    ] as const

    const check = (answer: Answer, offset: number, snapshot: number) => {
      // A merged extent holds the offsets of the deletes behind it.
      const isMerged = (row: Row) =>
        snapshot > SNAPSHOT &&
        written.some(({ base, last = -1 }) => base < row.base && row.base <= last)
      const rows = writes
        .filter(([sequence]) => sequence <= snapshot)
        .flatMap(([sequence, rows]) =>
          rows
            .filter(row => row.partition === 0 && row.base <= offset && !isMerged(row))
            .slice(-1)
            .map(row => ({ ...row, sequence })),
        )
      const {
        base,
        last = -1,
        sequence,
      } = rows.findLast(row => row.base === Math.max(...rows.map(one => one.base))) ?? rows[0]
      if (typeof answer === 'number')
        assert.ok(last < offset || base <= answer, `${offset} is missed`)
      else
        assert.deepEqual(
          [answer.baseOffset, answer.lastOffset, answer.position],
          [base, last, sequence],
        )
    }
    const random = new Random(1)
    let found = 0
    const read = (reader: Memtable) => {
      const place = placeOf(0)
      const lookUp = (offset: number, sequence: number) => {
        const answer =
          random.below(4) === 0
            ? lookUpBatch([reader, older], sequence, [{ place, offset }])[0]
            : extentInMemtables([reader, older], place, offset, sequence)
        check(answer, offset, sequence)
        if (typeof answer !== 'number') found++
      }
      for (let i = 0; i < 5; i++) lookUp(offsets[random.below(offsets.length)], SNAPSHOT)
      weak.catchUp()
      for (let i = 0; i < 3; i++) lookUp(offsets[random.below(offsets.length)], SNAPSHOT + 1)
    }
    const runs = weak.explore(
      () => new Memtable(memory),
      read,
      count => random.below(count),
    )
    assert.ok(found > runs / 2, `${found} extents in ${runs} runs`)
  })
}
