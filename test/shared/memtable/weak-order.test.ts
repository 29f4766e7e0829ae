/**
 * Goal: a read at a snapshot is right on a weakly ordered processor, beside the writer.
 * Method: the real writer's stores are recorded. The real reader then runs once for each
 * combination of old and new values that ARMv8 may give its loads (weak-memory.ts).
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { MemtableCursor } from '../../../src/shared/memtable/memtable-cursor.ts'
import { SearchKey } from '../../../src/shared/memtable/row-nodes.ts'
import { Random } from '../../support/random.ts'
import { topicPartition } from '../../support/rows/row-keys.ts'
import { batchOf } from './batch-of.ts'
import { besideWriter } from './weak-memory.ts'

type KeyOf = (list: number, rank: number) => Uint8Array
type Row = [list: number, rank: number]

const SNAPSHOT = 5
/** No word of a key may look like an address. */
const LARGE = 1_000_000
const builder = new KeyBuilder()
const tpOf = (list: number) => topicPartition(new Uint8Array(16), LARGE + list)
const KINDS: Record<string, KeyOf> = {
  extents: (list, rank) => builder.extent(tpOf(list), LARGE + rank).slice(),
  records: (list, rank) => builder.record(tpOf(list), Buffer.from('k'), Uint8Array.of(1, rank)),
}

function firstRow(memtable: Memtable, key: Uint8Array, isForward: boolean): string {
  const cursor = new MemtableCursor(memtable, SNAPSHOT)
  cursor[isForward ? 'seek' : 'seekBefore'](key)
  return cursor.valid ? `${cursor.key().join()} at ${cursor.sequence}` : 'none'
}

const READS: Record<string, (memtable: Memtable, key: Uint8Array) => unknown> = {
  get: (memtable, key) => memtable.find(key, SNAPSHOT, new SearchKey()),
  scan: (memtable, key) => firstRow(memtable, key, true),
  'backward scan': (memtable, key) => firstRow(memtable, key, false),
}

/** @returns how many runs the reads of these keys took */
function readBesideWriter(
  [visible, written, asked]: Uint8Array[][],
  isDelete: boolean,
  random?: Random,
) {
  const memory = new SharedArrayBuffer(128 * 1024)
  const build = () => new Memtable(memory)
  insert(build(), visible, SNAPSHOT)
  const questions = Object.entries(READS).flatMap(([name, read]) =>
    asked.map(key => ({ name, key, read, expected: read(build(), key) })),
  )
  const weak = besideWriter(memory, memtable => insert(memtable, written, SNAPSHOT + 1, isDelete))

  let runs = 0
  for (const { name, key, read, expected } of questions) {
    const check = (reader: Memtable) => {
      const answer = read(reader, key)
      if (answer !== expected) assert.equal(answer, expected, `the ${name} of ${key}`)
    }
    runs += weak.explore(build, check, random && (count => random.below(count)))
  }
  return runs - questions.length
}

/** As the worker does: in one batch. */
function insert(memtable: Memtable, keys: Uint8Array[], sequence: number, isDelete = false): void {
  const rows = keys.map(key => ({ key, isDelete, value: new Uint8Array(0) }))
  assert.ok(memtable.writer.insertBatch(batchOf([rows], sequence), 0))
}

const ranks = (count: number): Row[] => Array.from({ length: count }, (_, i) => [2, 4 * i])
const lists = (count: number): Row[] => Array.from({ length: count }, (_, i) => [4 * i, 0])

function deletesOf(deleted: number[], visible: Row[]) {
  const written = deleted.map((rank): Row => [2, rank])
  return { visible, written, isDrawn: true, isDelete: true } as const
}

// A list gets its lanes and its hash table with its ninth row. The table grows with the 13th key,
// and the first block with the 17th. Filling a whole block gives millions of combinations: some of
// them are drawn.
const SCENES: Record<string, { visible: Row[]; written: Row[]; isDrawn?: true; isDelete?: true }> =
  {
    'a row at the end of a short list': { visible: ranks(3), written: [[2, 13]] },
    'a row within a short list': { visible: ranks(3), written: [[2, 5]] },
    'a new version of the last row': { visible: ranks(3), written: [[2, 8]] },
    'a list at the end of a short directory': { visible: lists(3), written: [[13, 0]] },
    'a list within a long directory': { visible: lists(10), written: [[33, 0]] },
    'the row that brings the lanes': { visible: ranks(8), written: [[2, 33]], isDrawn: true },
    'a row at the end of a block, in a list that is found by its hash': {
      visible: [...lists(10), ...ranks(10)],
      written: [[2, 41]],
    },
    'rows of a known list and a new one in one batch': {
      visible: [...lists(10), ...ranks(10)],
      written: [
        [2, 41],
        [33, 0],
        [2, 45],
        [33, 4],
      ],
      isDrawn: true,
    },
    'a row that grows the hash table': { visible: ranks(12), written: [[2, 49]] },
    'a row that grows the block': { visible: ranks(16), written: [[2, 57]] },
    'a row that splits a full block': { visible: ranks(64), written: [[2, 249]] },
    'a row that moves the entry of the one before': {
      visible: ranks(10),
      written: [
        [2, 38],
        [2, 37],
      ],
    },
    'a run of deletes before the first row': deletesOf([1, 2, 3, 4], ranks(14).slice(4)),
    'a run of deletes among and over rows': deletesOf([29, 30, 31, 32, 33, 34], ranks(10)),
    'a run of deletes that fills the last block': deletesOf([53, 54, 55, 56, 57, 58], ranks(13)),
  }

for (const [scene, { visible, written, isDrawn, isDelete = false }] of Object.entries(SCENES)) {
  for (const [kind, keyOf] of Object.entries(KINDS)) {
    if (isDelete && kind !== 'extents') continue
    test(`${kind} are read beside ${scene}`, () => {
      const keysOf = (rows: Row[]) => rows.map(row => keyOf(...row))
      const around = written.flatMap(([list, rank]): Row[] => [
        [list, rank],
        [list, rank + 1],
      ])
      const asked = [visible[0], visible[visible.length - 1], ...around]
      const random = isDrawn ? new Random(1) : undefined
      const further = readBesideWriter([visible, written, asked].map(keysOf), isDelete, random)
      assert.ok(further > 0, 'the reads meet the new words')
    })
  }
}
