/**
 * Goal: hints never change the answer of a lookup in memtables, and they spare it loads.
 * Method: random histories are asked with hints, by the plain way and in a model, also beside a
 * writer. Loads are counted as the cache lines of a memtable that a lookup reads words from.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { locateExtent } from '../../../src/codec/located-extent.ts'
import type { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { numberKey, SearchKey } from '../../../src/shared/memtable/row-nodes.ts'
import { ALL_HIDDEN, extentInMemtables } from '../../../src/shared/view/memtable-lookup.ts'
import { Random } from '../../support/random.ts'
import { withWatchedWords } from '../memtable/watched-words.ts'
import {
  type Answer,
  Asker,
  ExtentHistory,
  lookUpBatch,
  placeOf,
  type Row,
  write,
} from './extent-history.ts'
import type { WriterData } from './memtable-lookup-thread.ts'

const newMemory = (mebibytes = 1) => new SharedArrayBuffer(mebibytes * 1024 * 1024)
const keys = new KeyBuilder()

/** Asks each memtable for its last row at or before the offset, by the list's own search. */
function plainWay(
  memtables: Memtable[],
  { tp }: ExtentsPlace,
  offset: number,
  sequence: number,
): Answer {
  let deletedAt = -1
  for (const memtable of memtables) {
    const { nodes, arena } = memtable
    const prefix = keys.extentPrefix(tp)
    const list = memtable.findList(new SearchKey().set(prefix, 0, prefix.length))
    const node = list && memtable.seekBefore(list, new SearchKey().setNumber(offset + 1))
    if (node === 0) continue
    if (nodes.isSuperseded(node) || nodes.sequenceOf(node) > sequence) return ALL_HIDDEN
    const base = numberKey(arena.atomics, node)
    if (!nodes.isDelete(node)) {
      const extent = locateExtent(arena.data, nodes.valueStart(node), base)
      if (extent.lastOffset >= offset) return base > deletedAt ? extent : ALL_HIDDEN
    }
    deletedAt = Math.max(deletedAt, base)
  }
  return deletedAt
}

/** Some single lookups, or a batch. */
function ask(asker: Asker, memtables: Memtable[], sequence: number, isBatch: boolean) {
  const queries = Array.from({ length: 6 }, () => asker.query())
  const answers = isBatch
    ? lookUpBatch(memtables, sequence, queries)
    : queries.map(({ place, offset }) => extentInMemtables(memtables, place, offset, sequence))
  for (const [i, query] of queries.entries()) asker.check(query, answers[i])
  return queries.map((query, i) => ({ ...query, answer: answers[i] }))
}

for (const [seed, writes, ahead] of [
  [1, 1500, 0],
  [2, 400, 3],
  [3, 150, 1],
]) {
  test(`hints answer as the plain way: memtables of ${writes} writes, ${ahead} not visible`, () => {
    const [written, visible] = [new ExtentHistory(seed), new ExtentHistory(seed)]
    const asker = new Asker(visible, seed)
    const memtables: Memtable[] = []
    while (written.sequence < 1500) {
      if (written.sequence % writes === 0) memtables.unshift(new Memtable(newMemory()))
      write(memtables[0], written.next(), written.sequence)
      if (written.sequence > ahead) visible.next()
      const { sequence } = visible
      for (const { place, offset, answer } of ask(asker, memtables, sequence, sequence % 2 === 0)) {
        // A hint may also lead to an extent that the plain way has to leave to a scan.
        if (typeof answer === 'number')
          assert.equal(answer, plainWay(memtables, place, offset, sequence))
      }
    }
    assert.ok(asker.found > 3000, `${asker.found} extents were found`)
  })
}

test('hints are right beside a writer on another thread', async t => {
  const sequences = new Int32Array(new SharedArrayBuffer(8))
  const workerData: WriterData = {
    seed: 4,
    memories: [newMemory(), newMemory(), newMemory()],
    writes: 900,
    sequences,
  }
  const writer = new Worker(new URL('./memtable-lookup-thread.js', import.meta.url), { workerData })
  t.after(() => writer.terminate())
  const memtables = workerData.memories.map(memory => new Memtable(memory)).reverse()
  const history = new ExtentHistory(workerData.seed)
  const asker = new Asker(history, 5)
  while (history.sequence < memtables.length * workerData.writes) {
    Atomics.store(sequences, 1, history.sequence + 30)
    Atomics.notify(sequences, 1)
    assert.notEqual(Atomics.wait(sequences, 0, history.sequence, 120_000), 'timed-out')
    const sequence = Atomics.load(sequences, 0)
    while (history.sequence < sequence) history.next()
    // The writer goes on during these lookups.
    Atomics.store(sequences, 1, sequence + 30)
    Atomics.notify(sequences, 1)
    for (let i = 0; i < 8; i++) ask(asker, memtables, sequence, i % 2 === 0)
  }
  assert.ok(asker.found > 500, `${asker.found} extents were found`)
})

/** A memtable with these rows that notes which of its cache lines are read, beside its head. */
function watched(rows: Row[], lines: Set<number>): Memtable {
  const memory = newMemory(4)
  write(new Memtable(memory), rows, 1)
  const get = (words: object, name: string | symbol) => {
    if (typeof name === 'string' && Number(name) >= 16) lines.add(Number(name) >> 4)
    return Reflect.get(words, name)
  }
  return withWatchedWords(memory, { get }, () => new Memtable(memory))
}

function logOf(count: number, length: () => number, from = 0): Required<Row>[] {
  let end = from
  return Array.from({ length: count }, () => {
    const base = end
    end += length()
    return { partition: 0, base, last: end - 1 }
  })
}

const random = new Random(6)
// A node has two lines, and two neighbouring entries have one or two.
for (const [name, log, linesMax] of [
  ['a list without lanes', logOf(8, () => 10), 2],
  ['one block', logOf(300, () => 100), 3.5],
  ['three lanes', logOf(25_000, () => 100, 2 ** 40), 3.5],
  ['uneven extents', logOf(3000, () => 1 + random.below(200)), 4.5],
] as const) {
  test(`a lookup in ${name} reads ${linesMax} cache lines, and a consumer only its node`, () => {
    const lines = new Set<number>()
    const memtables = [watched(log, lines)]
    const place = placeOf(0)
    const ways = [
      (offset: number) => extentInMemtables(memtables, place, offset, 1),
      (offset: number) => lookUpBatch(memtables, 1, [{ place, offset }])[0],
    ]
    const meanLines = (way: (typeof ways)[0], extents: Required<Row>[], isFirst: boolean) => {
      let sum = 0
      for (const { base, last } of extents) {
        lines.clear()
        const answer = way(isFirst ? base : base + random.below(last - base + 1))
        assert.equal(typeof answer === 'object' && answer.baseOffset, base)
        sum += lines.size
      }
      return sum / extents.length
    }
    const drawn = () => Array.from({ length: 300 }, () => log[random.below(log.length)])
    meanLines(ways[0], drawn(), false)
    for (const way of ways) {
      const uniform = meanLines(way, drawn(), false)
      assert.ok(uniform <= linesMax, `${uniform} lines`)
      meanLines(way, log.slice(0, 1), true)
      assert.equal(meanLines(way, log.slice(1, 400), true), 2)
    }
  })
}

test('merged extents are found without a scan, but not before their write or after their end', () => {
  for (const isSameMemtable of [true, false]) {
    const memtables = [new Memtable(newMemory()), new Memtable(newMemory())]
    write(
      memtables[isSameMemtable ? 0 : 1],
      logOf(60, () => 10),
      1,
    )
    const answersAt = (offset: number, sequence: number) =>
      [
        extentInMemtables(memtables, placeOf(0), offset, sequence),
        ...lookUpBatch(memtables, sequence, [{ place: placeOf(0), offset }]),
      ].map(answer => (typeof answer === 'number' ? 'none' : answer.baseOffset))
    const deletesOf = (length: number) =>
      logOf(600 / length, () => length).map(({ partition, base }) => ({ partition, base }))
    for (const [sequence, from, to] of [
      [2, 10, 100],
      [3, 100, 300],
    ]) {
      const deletes = deletesOf(from).filter(({ base }) => base % to !== 0)
      write(memtables[0], [...logOf(600 / to, () => to), ...deletes], sequence)
      for (let offset = 0; offset < 600; offset += 7) {
        const base = offset - (offset % to)
        assert.deepEqual(answersAt(offset, sequence), [base, base])
        assert.deepEqual(answersAt(offset, sequence - 1), ['none', 'none'])
      }
    }
    write(memtables[0], deletesOf(300), 4)
    assert.deepEqual(answersAt(455, 4), ['none', 'none'])
  }
})

test('memtables with only later extents, or none of the partition, cost no load', () => {
  const lines = new Set<number>()
  const log = logOf(60, () => 10)
  const oldest = new Memtable(newMemory())
  write(oldest, log.slice(0, 20), 1)
  const other = [{ partition: 1, base: 0, last: 9 }]
  const newer = [log.slice(40), other, log.slice(20, 40)].map(rows => watched(rows, lines))
  const place = placeOf(0)
  extentInMemtables([...newer, oldest], place, 0, 1)
  lines.clear()
  for (const { base } of log.slice(0, 20)) {
    assert.equal(typeof extentInMemtables([...newer, oldest], place, base, 1), 'object')
  }
  assert.deepEqual([...lines], [])
})
