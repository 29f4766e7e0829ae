/**
 * Goal: the bytes of versions 5 to 7 never change. Method: a small table as hex in golden-table.ts. A
 * compressed table is only read, because another version of LZ4 may compress differently.
 *
 * To change the format on purpose, raise the version (docs/inside/contributing.md), and take the
 * new bytes from the message of the failing test.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toHex } from '../../../src/codec/bytes.ts'
import { wholeBlock } from '../../../src/codec/table/block-cursor.ts'
import { TableCursor } from '../../../src/codec/table/table-cursor.ts'
import { cursorOf, packedTable } from './extent-rows.ts'
import {
  GOLDEN_EXTENTS,
  GOLDEN_LOG,
  GOLDEN_LZ4,
  GOLDEN_PACKED,
  GOLDEN_PAGED,
  GOLDEN_PLAIN,
  GOLDEN_ROWS,
} from './golden-table.ts'
import { build, open, textAt, textOf } from './table-rows.ts'

const BLOCK_BYTES = 200

test('a table of version 5 is written as it always was', () => {
  const { bytes } = build(GOLDEN_ROWS, { compression: 'none', blockBytes: BLOCK_BYTES, version: 5 })
  assert.equal(toHex(bytes), GOLDEN_PLAIN)
})

test('a table of version 6 is written and read as it always was', () => {
  const { bytes } = build(GOLDEN_EXTENTS, {
    compression: 'none',
    blockBytes: BLOCK_BYTES,
    version: 6,
  })
  assert.equal(toHex(bytes), GOLDEN_PAGED)
  const reader = open(Uint8Array.from(Buffer.from(GOLDEN_PAGED, 'hex')))
  const cursor = new TableCursor(reader, i => wholeBlock(reader.readBlock(i)))
  const rows: string[] = []
  for (cursor.seekFirst(); cursor.valid; cursor.next()) rows.push(textAt(cursor))
  assert.deepEqual(rows, GOLDEN_EXTENTS.map(textOf))
  const start = reader.parts.extentStarts.of(new Uint8Array(20).fill(7))
  assert.deepEqual(start, { line: 0, deletedBefore: 11, firstPut: 20 })
})

test('a table of version 7 is written and read as it always was', () => {
  const { bytes } = packedTable(GOLDEN_LOG, { compression: 'none' })
  assert.equal(toHex(bytes), GOLDEN_PACKED)
  const cursor = cursorOf(bytes)
  const rows: string[] = []
  for (cursor.seekFirst(); cursor.valid; cursor.next()) rows.push(textAt(cursor))
  assert.deepEqual(rows, GOLDEN_LOG.map(textOf))
  assert.equal(open(bytes).parts.packs?.count, 2)
})

for (const [name, hex] of [
  ['plain', GOLDEN_PLAIN],
  ['compressed', GOLDEN_LZ4],
]) {
  test(`a ${name} table of version 5 is read as it always was`, () => {
    const reader = open(Uint8Array.from(Buffer.from(hex, 'hex')))
    const cursor = new TableCursor(reader, i => wholeBlock(reader.readBlock(i)))
    const rows: string[] = []
    for (cursor.seekFirst(); cursor.valid; cursor.next()) rows.push(textAt(cursor))
    assert.deepEqual(rows, GOLDEN_ROWS.map(textOf))
    assert.equal(reader.blockCount, 2)
    assert.deepEqual([...reader.parts.timestamps.subarray(0, 2)], [-6, -5])
    assert.equal(reader.mayContainPrefix(Uint8Array.of(1, 1)), true)
    assert.equal(reader.mayContainPrefix(Uint8Array.of(3, 3)), false)
  })
}
