/**
 * Goal: a search of a memtable for a timestamp or an offset finds what a look at every row finds,
 * also in a full arena and beside the writer on a weakly ordered processor; and it is not linear.
 * Method: long lists against a Map; counts of visits; weak-memory.ts.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteWriter } from '../../../src/codec/bytes.ts'
import { KeyBuilder } from '../../../src/codec/keys.ts'
import { encodeExtent } from '../../../src/codec/rows.ts'
import { FIELD } from '../../../src/shared/memtable/block-summaries.ts'
import { Memtable } from '../../../src/shared/memtable/memtable.ts'
import { rowVisits } from '../../../src/shared/memtable/row-visits.ts'
import { Dice } from '../../support/dice.ts'
import { topicPartition } from '../../support/rows/row-keys.ts'
import { besideWriter } from './weak-memory.ts'

/** No word of a key or timestamp may look like an address (weak-memory.ts). */
const [FIRST, EPOCH] = [1_000_000, 2 ** 52 + 1_000_000]
const END = Number.MAX_SAFE_INTEGER
const TP = topicPartition(new Uint8Array(16), FIRST)
const keys = new KeyBuilder()
const out = new ByteWriter()
const row = {
  ...{ lastOffset: 0, maxTimestamp: 0, position: 0, sizeBytes: 1, objectId: new Uint8Array(16) },
  ...{ footerPosition: 1, objectSizeBytes: 2, logBytes: 1, logExtents: 1 },
}
let sequence = 0

/** Without a time it writes a delete. @returns false when the memtable is full */
function write(memtable: Memtable, offset: number, time?: number): boolean {
  const key = keys.extent(TP, FIRST + offset)
  row.maxTimestamp = EPOCH + (time ?? 0)
  row.lastOffset = row.maxTimestamp + FIRST
  const value = encodeExtent(out, row)
  const length = time === undefined ? 0 : value.length
  return memtable.writer.insert(key, 0, key.length, ++sequence, length === 0, value, 0, length)
}

/** Both fields must give the same. @returns Infinity if no extent reaches the time */
function search(memtable: Memtable, time: number, from = 0): number {
  const { summaries, firstList } = memtable
  const query = { field: FIELD.maxTimestamp, least: EPOCH + time, from: FIRST + from, to: END }
  const found = summaries.firstReaching(firstList, query)
  const byOffset = { ...query, field: FIELD.lastOffset, least: query.least + FIRST }
  assert.equal(summaries.firstReaching(firstList, byOffset), found)
  return found === END ? Number.POSITIVE_INFINITY : found - FIRST
}

test('a search finds the first row that reaches the timestamp, until the arena is full', () => {
  const [dice, memtable] = [new Dice(1), new Memtable(new SharedArrayBuffer(3_000_000))]
  /** By offset: the greatest time of its versions. */
  const times = new Float64Array(200_000).fill(-1)
  const check = (time: number, from: number): void => {
    let expected = from
    while (times[expected] < time) expected++
    if (expected === times.length) expected = Number.POSITIVE_INFINITY
    assert.equal(search(memtable, time, from), expected, `${time} from ${from}`)
  }
  let [start, end] = [2000, 2000]
  for (let step = 1; ; step++) {
    const kind = dice.below(10)
    if (kind < 5) end += 4
    const offset = kind < 5 ? end : kind === 5 ? start++ : dice.below(end)
    const isLate = dice.below(300) === 0
    const time = kind === 5 ? undefined : offset + dice.below(isLate ? 30_000 : 20)
    if (!write(memtable, offset, time)) break
    times[offset] = Math.max(times[offset], time ?? -1)
    if (isLate && time !== undefined) check(time, Math.max(0, offset - dice.below(3000)))
    if (step % 200 === 0) check(dice.below(end + 30_000), dice.chance(50) ? 0 : dice.below(end))
  }
  assert.ok(end > 40_000, `the log ends at ${end}`)
  for (let i = 0; i < 300; i++) check(dice.below(end + 30_000), dice.below(end))
})

test('a search visits a few hundred of 60 000 rows, also behind deletes and outliers', () => {
  const memtable = new Memtable(new SharedArrayBuffer(8_000_000))
  for (let offset = 15_000; offset < 60_000; offset++) {
    write(memtable, offset, offset === 16_000 ? 70_000 : offset)
  }
  for (let offset = 0; offset < 15_000; offset++) write(memtable, offset)
  for (const [time, from, expected] of [
    [0, 0, 15_000],
    [59_999, 0, 16_000],
    [59_999, 16_001, 59_999],
    [30_000, 16_001, 30_000],
    [70_001, 0, Number.POSITIVE_INFINITY],
  ]) {
    const before = rowVisits.count
    assert.equal(search(memtable, time, from), expected)
    assert.ok(rowVisits.count - before < 2 * 1000, `${rowVisits.count - before} visits for ${time}`)
  }
})

/** The offsets that are written after 998 appends. A block of appends has 333 entries. */
const SCENES: Record<string, number[]> = {
  'a row that cuts a block with a summary': [2 * 400 + 1],
  'rows that cut the first block twice': [2 * 100 + 1, 2 * 50 + 1],
  'appends that end a block': Array.from({ length: 3 }, (_, i) => 2 * (998 + i)),
}

for (const [scene, written] of Object.entries(SCENES)) {
  test(`timestamps are searched beside ${scene}`, () => {
    const memory = new SharedArrayBuffer(256 * 1024)
    const filled = new Memtable(memory)
    for (let i = 0; i < 998; i++) write(filled, 2 * i, i)
    const weak = besideWriter(memory, memtable => {
      for (const offset of written) write(memtable, offset, 0)
    })
    const dice = new Dice(1)
    const read = (reader: Memtable): void => {
      const time = dice.whole(1, 997)
      assert.equal(search(reader, time), 2 * time)
    }
    weak.explore(
      () => new Memtable(memory),
      read,
      count => dice.below(count),
    )
  })
}
