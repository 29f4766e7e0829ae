/**
 * Goal: a read at a snapshot gives the same answer wherever the writer overtakes it.
 * Method: a reader's loads from the arena are counted. Each read runs once for each of its loads,
 * and the writer inserts new lists, keys and versions all around just before that load. Real
 * threads meet such a moment once in many runs.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { MemtableCursor } from '../../../src/shared/memtable/memtable-cursor.ts'
import { SearchKey } from '../../../src/shared/memtable/row-nodes.ts'
import { topicPartition } from '../../support/rows/row-keys.ts'
import { withWatchedWords } from './watched-words.ts'

type KeyOf = (list: number, rank: number) => Uint8Array

const SNAPSHOT = 5
const builder = new KeyBuilder()
const tpOf = (list: number) => topicPartition(new Uint8Array(16), list)
const KINDS: Record<string, KeyOf> = {
  extents: (list, rank) => builder.extent(tpOf(list), rank).slice(),
  records: (list, rank) => builder.record(tpOf(list), Buffer.from('kind'), Uint8Array.of(rank)),
}

/** A reader that calls `beforeLoad` whenever it loads a word of the memory. */
function watchedMemtable(memory: SharedArrayBuffer, beforeLoad: () => void): Memtable {
  const get = (words: object, at: string | symbol) => {
    beforeLoad()
    return Reflect.get(words, at)
  }
  return withWatchedWords(memory, { get }, () => new Memtable(memory))
}

function insertAll(memtable: Memtable, keyOf: KeyOf, numbers: number[], sequence: number): void {
  for (const key of numbers.flatMap(list => numbers.map(rank => keyOf(list, rank)))) {
    assert.ok(memtable.writer.insert(key, 0, key.length, sequence, false, key, 0, key.length))
  }
}

/** The values of the two rows that a cursor meets first. A row's value is its key. */
function twoRows(memtable: Memtable, key: Uint8Array, isForward: boolean): Uint8Array[] {
  const cursor = new MemtableCursor(memtable, SNAPSHOT)
  const rows = []
  cursor[isForward ? 'seek' : 'seekBefore'](key)
  for (; cursor.valid && rows.length < 2; cursor[isForward ? 'next' : 'prev']()) {
    assert.equal(cursor.sequence, SNAPSHOT)
    rows.push(cursor.value().slice())
  }
  return rows
}

const READS: Record<string, (memtable: Memtable, key: Uint8Array) => unknown> = {
  'a get': (memtable, key) => memtable.find(key, SNAPSHOT, new SearchKey()),
  'a scan': (memtable, key) => twoRows(memtable, key, true),
  'a backward scan': (memtable, key) => twoRows(memtable, key, false),
}

// A list, and the directory too, gets its lanes and its hash table with its ninth row.
for (const count of [3, 8, 10]) {
  const numbers = Array.from({ length: count }, (_, i) => 4 * i)
  for (const [kind, keyOf] of Object.entries(KINDS)) {
    for (const [name, read] of Object.entries(READS)) {
      test(`${name} in ${count} lists of ${count} ${kind} is overtaken at each load`, () => {
        const memory = new SharedArrayBuffer(128 * 1024)
        insertAll(new Memtable(memory), keyOf, numbers, SNAPSHOT)
        const bytes = new Uint8Array(memory)
        const saved = bytes.slice()
        let loadsLeft = 0
        const reader = watchedMemtable(memory, () => {
          if (--loadsLeft === 0) insertAll(new Memtable(memory), keyOf, [2, 3, 4, 5], SNAPSHOT + 1)
        })
        // The snapshot has the first key, lacks the second, and lacks the list of the third.
        for (const key of [keyOf(4, 4), keyOf(4, 3), keyOf(3, 4)]) {
          const expected = read(new Memtable(memory), key)
          let load = 0
          do {
            loadsLeft = ++load
            assert.deepEqual(read(reader, key), expected, `before load ${load}`)
            bytes.set(saved)
          } while (loadsLeft <= 0)
          assert.ok(load > 3, 'the loads are counted')
        }
      })
    }
  }
}
