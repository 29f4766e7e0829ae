/**
 * Goal: a table with packs shows exactly the rows of a plain one, and is smaller.
 * Method: seeded logs with any numbers up to 2^53, in packs and blocks of all sizes, compared with
 * the list of their rows and with a table of version 6.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compareBytes, equalBytes } from '../../../src/codec/bytes.ts'
import { foundExtent, HOLDS, NEEDS_CURSOR } from '../../../src/codec/found-extent.ts'
import { keyNumber, keyTopicPartition } from '../../../src/codec/keys.ts'
import { WalkedExtent } from '../../../src/codec/located-extent.ts'
import { decodeExtent, extentTimestamp } from '../../../src/codec/rows.ts'
import { findInPack } from '../../../src/codec/table/pack-lookups.ts'
import { readTop } from '../../../src/codec/table/table-reader.ts'
import { formatUuid } from '../../../src/codec/uuid.ts'
import { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import { Random } from '../../support/random.ts'
import { runSeeds, seedCount } from '../../support/seeds.ts'
import { appendedLog, cursorOf, deleteOf, packedTable, tpOf, wildRows } from './extent-rows.ts'
import { open, type Row, type Step, sourceOf, textAt, textOf, walk } from './table-rows.ts'

const SEEDS = seedCount('WAYMARK_PROPERTY_RUNS', 60)

function drawTable(seed: number) {
  const random = new Random(seed)
  const rows = wildRows(random)
  const packRows = [undefined, { min: 1, max: 3 }, { min: 2, max: 9 }][seed % 3]
  const blockBytes = [64, 1000, 8192][random.below(3)]
  return { random, rows, ...packedTable(rows, { packRows, blockBytes }) }
}

/** Checks all rows, and the index and the timestamps of their blocks. @returns how many are packed */
function expectRows(bytes: Uint8Array, rows: readonly Row[]): number {
  const [cursor, { index, timestamps }] = [cursorOf(bytes), open(bytes).parts]
  const bounds = timestamps.map((_, i) => (i % 2 === 0 ? Infinity : -Infinity))
  let packed = 0
  cursor.seekFirst()
  for (const [i, row] of rows.entries()) {
    assert.equal(textAt(cursor), textOf(row))
    const block = cursor.blockNumber
    assert.ok(compareBytes(row.key, index.separator(block)) <= 0)
    const timestamp = extentTimestamp(row.key, row.value)
    bounds[2 * block] = Math.min(bounds[2 * block], timestamp ?? Infinity)
    bounds[2 * block + 1] = Math.max(bounds[2 * block + 1], timestamp ?? -Infinity)
    if (cursor.inBlock.isPacked) {
      packed++
      assert.ok(![rows[i - 1], rows[i + 1]].some(near => near && equalBytes(near.key, row.key)))
    }
    cursor.next()
  }
  assert.equal(cursor.valid, false)
  assert.deepEqual(timestamps, bounds)
  return packed
}

test('a packed table has the rows, properties and starts of a plain one', () =>
  runSeeds({
    count: SEEDS,
    least: { packed: 80, plain: 20 },
    run(seed) {
      const { rows, bytes, properties } = drawTable(seed)
      const plain = packedTable(rows, { version: 6 })
      assert.deepEqual(properties, plain.properties, `seed ${seed}`)
      for (const tp of [0, 1, 2].map(tpOf)) {
        const [start, expected] = [bytes, plain.bytes].map(one =>
          open(one).parts.extentStarts.of(tp),
        )
        if (expected !== undefined) assert.deepEqual({ ...start, line: expected.line }, expected)
      }
      const packed = expectRows(bytes, rows)
      return { packed, plain: rows.length - packed }
    },
  }))

/** A row's key, or a shorter, longer or slightly different one. */
function keyNear(random: Random, { key }: Row): Uint8Array {
  const kind = random.below(6)
  if (kind === 0) return key.slice(0, 19 + random.below(10))
  if (kind === 1) return Uint8Array.of(...key, 0)
  return kind === 2 ? key.with(-1 - random.below(10), random.below(256)) : key
}

test('seeks and steps in packs end where they do in the list of rows', () =>
  runSeeds({
    count: SEEDS,
    least: { packed: 10 },
    run(seed) {
      const { random, rows, bytes } = drawTable(seed)
      const cursor = cursorOf(bytes)
      let packed = 0
      for (let left = 40; left > 0; left--) {
        const row = rows[random.below(rows.length)]
        const seek: Step = { kind: left % 2 === 0 ? 'ge' : 'lt', key: keyNear(random, row) }
        const moves = [0, 1, 2].map((): Step => ({ kind: random.below(2) === 0 ? 'next' : 'prev' }))
        walk(cursor, rows, [seek, ...moves])
        cursor.seekGE(row.key)
        const { inBlock } = cursor
        if (!inBlock.isPacked) continue
        packed++
        assert.equal(inBlock.seekVersion(row.key, row.sequence - 1), false)
        assert.equal(inBlock.seekVersion(Uint8Array.of(...row.key, 0), Infinity), false)
        assert.equal(inBlock.seekVersion(row.key, row.sequence), true)
        assert.equal(textAt(inBlock), textOf(row))
      }
      return { packed }
    },
  }))

test('the directory leads to each packed extent, which reads see from its sequence on', () =>
  runSeeds({
    count: SEEDS,
    least: { found: 40 },
    run(seed) {
      const { random, rows, bytes } = drawTable(seed)
      const [cursor, { packs, extentStarts }] = [
        cursorOf(bytes),
        TableMemory.open(sourceOf(bytes), 't'),
      ]
      let found = 0
      for (let i = 0, valid = cursor.seekFirst(); valid; i++, valid = cursor.next()) {
        if (!cursor.inBlock.isPacked || cursor.isDelete) continue
        const { key, value, sequence } = rows[i]
        const { logBytes: _bytes, logExtents: _extents, ...extent } = decodeExtent(key, value)
        const baseOffset = keyNumber(key)
        // The first and the last offset may be where two extents overlap.
        if (extent.lastOffset - baseOffset < 2) continue
        const offset = i % 2 === 0 ? baseOffset + 1 : extent.lastOffset - 1
        const line = extentStarts.of(keyTopicPartition(key))?.line ?? -1
        const pack = packs.find(
          packs.firstOf(line),
          packs.firstOf(line + 1),
          random.below(99),
          offset,
        )
        assert.equal(packs.blockOf(pack), cursor.blockNumber)
        const place = [
          cursor.inBlock.block.view,
          packs.startOf(pack),
          packs.lengthOf(pack),
        ] as const
        assert.equal(findInPack(...place, offset, sequence - 1), NEEDS_CURSOR)
        assert.equal(findInPack(...place, offset, sequence), HOLDS)
        assert.deepEqual(foundExtent(), {
          ...extent,
          baseOffset,
          objectId: formatUuid(extent.objectId),
        })
        const [inPack, walked] = [cursor.inBlock.pack, new WalkedExtent()]
        assert.equal(inPack.walkRow(inPack.row, sequence - 1, walked), false)
        assert.equal(inPack.walkRow(inPack.row, sequence, walked), true)
        for (const [name, field] of Object.entries({ ...extent, baseOffset })) {
          assert.deepEqual(Reflect.get(walked, name), field, name)
        }
        found++
      }
      return { found }
    },
  }))

test('a value that a pack could not give back stays as it is', () => {
  const rows = appendedLog(0, 41)
  const { value } = rows[20]
  const padded = Uint8Array.of(...value.with(-1, 0x95), 0)
  for (const odd of [value.with(0, 3), value.slice(0, -1), Uint8Array.of(...value, 0), padded]) {
    const row = { ...rows[20], value: odd }
    const cursor = cursorOf(packedTable(rows.with(20, row)).bytes)
    cursor.seekGE(row.key)
    assert.equal(textAt(cursor), textOf(row))
  }
})

test('extents out of order are rejected', () => {
  const rows = appendedLog(1, 20)
  for (const wrong of [rows[3], rows[19], appendedLog(0, 1)[0]]) {
    assert.throws(() => packedTable([...rows, wrong]), RangeError)
  }
})

test('packs far into a huge block are read without the directory', () => {
  const rows = appendedLog(0, 4000, true)
  const { bytes } = packedTable(rows, { blockBytes: 2 ** 20 })
  assert.ok((open(bytes).parts.packs?.count ?? Infinity) < 4000 / 96)
  assert.equal(expectRows(bytes, rows), 4000)
})

test('long logs take a third of the bytes, and no length of log takes more', () => {
  for (const count of [1, 6, 15, 16, 40, 600]) {
    for (const kind of ['new ids', 'old ids', 'deletes']) {
      const puts = Array.from({ length: 1200 / count }, (_, i) =>
        appendedLog(i, count, kind === 'old ids'),
      )
        .slice(0, 400)
        .flat()
      const rows = kind === 'deletes' ? puts.map(row => deleteOf(row, 99_999)) : puts
      // Each table has four more bytes, for the size of its directory.
      const share =
        (packedTable(rows).bytes.length - 4) / packedTable(rows, { version: 6 }).bytes.length
      const most = count < 600 ? 1 : kind === 'old ids' ? 1 / 2 : 1 / 3
      assert.ok(share <= most, `${share} for ${count} rows with ${kind}`)
    }
  }
})

test("the directory is part of a whole table's memory, and not of a paged one's", () => {
  const rows = appendedLog(0, 960)
  const [few, many] = [96, 16].map(max =>
    sourceOf(packedTable(rows, { packRows: { min: 16, max } }).bytes),
  )
  const [small, large] = [few, many].map(source => TableMemory.open(source, 't'))
  assert.deepEqual([small.packs.count, large.packs.count], [10, 60])
  assert.ok(large.sizeBytes - small.sizeBytes >= 50 * 24)
  const paged = TableMemory.of(readTop(many, 't'), 't')
  assert.equal(paged.packs.count, 0)
  assert.ok(paged.sizeBytes < small.sizeBytes)
})
