/**
 * Goal: damaged bytes are CORRUPTION, never another error, a wrong row, an endless loop or a large
 * allocation. Method: every single-byte flip and every truncation of small files; then damage under
 * right checksums, as a faulty writer would leave it, where reading must end by itself.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { ByteWriter, getU32, putU32 } from '../../../src/codec/bytes.ts'
import { putChecksum } from '../../../src/codec/checksum.ts'
import { MetastoreError } from '../../../src/codec/errors.ts'
import { wholeBlock } from '../../../src/codec/table/block-cursor.ts'
import { TableCursor } from '../../../src/codec/table/table-cursor.ts'
import { FOOTER_BYTES, TABLE_MAGIC } from '../../../src/codec/table/table-format.ts'
import { readTable, sectionsOffset } from '../../../src/codec/table/table-reader.ts'
import {
  build,
  isCorrupt,
  NOTHING,
  open,
  type Row,
  sourceOf,
  textAt,
  textOf,
} from './table-rows.ts'

const ROWS: Row[] = Array.from({ length: 60 }, (_, i) => ({
  key: Uint8Array.of(1, i >> 4, i & 14),
  sequence: 500 - i,
  isDelete: i % 9 === 0,
  value: i % 9 === 0 ? NOTHING : new Uint8Array(i % 23).fill(i),
})).sort((a, b) => a.key[1] - b.key[1] || a.key[2] - b.key[2] || b.sequence - a.sequence)

const TEXTS: string[] = ROWS.map(textOf)

/** Opens, scans and asks everything; returns the rows. */
function readAll(bytes: Uint8Array): string[] {
  const reader = open(bytes)
  const cursor = new TableCursor(reader, i => wholeBlock(reader.readBlock(i)))
  const rows: string[] = []
  for (cursor.seekFirst(); cursor.valid; cursor.next()) rows.push(textAt(cursor))
  for (const { key } of ROWS) {
    reader.mayContainKey(key)
    reader.mayContainPrefix(key)
    cursor.seekGE(key)
    cursor.seekLT(key)
    cursor.prev()
  }
  return rows
}

for (const [compression, version] of [
  ['lz4', 5],
  ['lz4', 6],
  ['none', 6],
] as const) {
  const { bytes } = build(ROWS, { compression, version, blockBytes: 300 })

  test(`every flip of a byte of a table (${compression}, ${version}) is CORRUPTION`, () => {
    assert.deepEqual(readAll(bytes), TEXTS)
    for (let at = 0; at < bytes.length; at++) {
      for (const flip of [0x01, 0x80, 0xff]) {
        const damaged = bytes.slice()
        damaged[at] ^= flip
        assert.ok(
          isCorrupt(() => readAll(damaged)),
          `a flip of ${flip} at ${at} of ${bytes.length} was not noticed`,
        )
      }
    }
  })

  test(`every truncation and every extension of a table (${compression}, ${version}) is CORRUPTION`, () => {
    for (let length = 0; length < bytes.length; length++) {
      assert.ok(
        isCorrupt(() => open(bytes.subarray(0, length))),
        `cut to ${length} bytes`,
      )
      assert.ok(
        isCorrupt(() => open(bytes.subarray(length + 1))),
        `without ${length + 1} bytes`,
      )
    }
    for (const extra of [1, 28, FOOTER_BYTES]) {
      assert.ok(isCorrupt(() => open(Uint8Array.from([...bytes, ...new Uint8Array(extra)]))))
    }
  })
}

test('a damaged block is named with its file and offset, and the others can be read', () => {
  const { bytes } = build(ROWS, { blockBytes: 300 })
  const reader = open(bytes)
  const damaged = bytes.slice()
  const last = reader.blockCount - 1
  const blocksEnd = reader.parts.index.dataBytes
  damaged[blocksEnd - 1] ^= 1
  const other = open(damaged)
  for (let i = 0; i < last; i++) assert.deepEqual(other.readBlock(i), reader.readBlock(i))
  assert.throws(
    () => other.readBlock(last),
    (error: unknown) => {
      assert.ok(error instanceof MetastoreError)
      assert.equal(error.code, 'CORRUPTION')
      const details = error.details as { file: string; block: number; offset: number }
      assert.deepEqual([details.file, details.block], ['table.sst', last])
      assert.ok(details.offset > 0 && details.offset < blocksEnd)
      assert.match(
        error.message,
        new RegExp(`^table.sst: block ${last}, offset ${details.offset}:`),
      )
      return true
    },
  )
})

test('a source that gives fewer bytes than asked is CORRUPTION', () => {
  const { bytes } = build(ROWS)
  const source = { ...sourceOf(bytes), read: () => NOTHING }
  assert.throws(() => readTable(source, 'short.sst'), {
    code: 'CORRUPTION',
    message: /short/,
  })
})

test('an error of the source passes through unchanged', () => {
  const { bytes } = build(ROWS)
  const error = new Error('the disk is on fire')
  const read = (): never => {
    throw error
  }
  assert.throws(() => readTable({ sizeBytes: bytes.length, read }, 'x'), error)
})

test('a size that no table has is CORRUPTION before anything is read', () => {
  const read = (): never => assert.fail('it was read')
  for (const sizeBytes of [-1, 0, FOOTER_BYTES - 1, 2 ** 30 + 1, 2 ** 60, Number.NaN]) {
    assert.ok(
      isCorrupt(() => readTable({ sizeBytes, read }, 'x')),
      String(sizeBytes),
    )
  }
})

/** Blocks, sections and footer with a right checksum and the magic behind them. */
function sealed(bytes: Uint8Array, sectionsStart: number): Uint8Array {
  const out = new ByteWriter().raw(bytes.subarray(0, -8 - TABLE_MAGIC.length))
  return putChecksum(out, sectionsStart).raw(TABLE_MAGIC).take()
}

test('no damage to sections and footer under a right checksum escapes CORRUPTION', () => {
  for (const version of [5, 6, 7] as const)
    damageSections(build(ROWS, { blockBytes: 300, version }).bytes)
})

function damageSections(bytes: Uint8Array): void {
  const start = sectionsOffset(bytes, bytes.length, 'f')
  const versionAt = bytes.length - FOOTER_BYTES + 16
  let corruptCount = 0
  fc.assert(
    fc.property(
      fc.array(
        fc.tuple(
          fc.nat(bytes.length - start - 1),
          fc.oneof(fc.nat(255), fc.constantFrom(0, 1, 127, 255)),
        ),
        { minLength: 1, maxLength: 4 },
      ),
      damage => {
        const damaged = bytes.slice()
        for (const [at, byte] of damage) damaged[start + at] = byte
        // Under a right checksum, a greater version is no damage.
        damaged.set(bytes.subarray(versionAt, versionAt + 4), versionAt)
        if (isCorrupt(() => readAll(sealed(damaged, start)))) corruptCount++
      },
    ),
    { numRuns: 3000 },
  )
  assert.ok(corruptCount > 1000, `only ${corruptCount}`)
}

test('a byte between the blocks and the sections is CORRUPTION', () => {
  const { bytes } = build(ROWS, { blockBytes: 300 })
  const start = sectionsOffset(bytes, bytes.length, 'f')
  const out = new ByteWriter().raw(bytes.subarray(0, start)).u8(0).raw(bytes.subarray(start))
  assert.ok(isCorrupt(() => open(out.take())))
})

test('a greater version under a wrong checksum is damage, and is named', () => {
  const bytes = build(ROWS).bytes.slice()
  putU32(bytes, bytes.length - FOOTER_BYTES + 16, 8)
  assert.throws(() => open(bytes), { code: 'CORRUPTION', message: /version 8 is not known/ })
})

test('an index that claims four billion blocks is refused without allocating for them', () => {
  const bytes = build(ROWS).bytes.slice()
  const start = sectionsOffset(bytes, bytes.length, 'f')
  putU32(bytes, start, 0xffffffff)
  const file = sealed(bytes, start)
  const before = process.memoryUsage().arrayBuffers
  assert.ok(isCorrupt(() => open(file)))
  assert.ok(process.memoryUsage().arrayBuffers - before < 1e7)
})

test('compressed bytes that declare another size than the index are refused', () => {
  const rows = [{ key: NOTHING, sequence: 1, isDelete: false, value: new Uint8Array(2000) }]
  const bytes = build(rows, { version: 5 }).bytes.slice()
  const start = sectionsOffset(bytes, bytes.length, 'f')
  // The raw size of the only block.
  putU32(bytes, start + 16, getU32(bytes, start + 16) + 1)
  const reader = open(sealed(bytes, start))
  assert.throws(() => reader.readBlock(0), {
    code: 'CORRUPTION',
    message: /block 0, offset 0: LZ4/,
  })
})
