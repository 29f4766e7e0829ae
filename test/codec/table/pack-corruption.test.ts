/**
 * Goal: damage to packs and their directory is found by a checksum. Under checksums that were made
 * to fit, the decoders end, stay within their bytes, and throw only CORRUPTION.
 * Method: flips each bit, and overwrites seeded bytes. Each damaged part has memory of its own, so
 * that a read outside of it is a RangeError.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteWriter, viewOf } from '../../../src/codec/bytes.ts'
import { putChecksum } from '../../../src/codec/checksum.ts'
import { foundExtent, HOLDS } from '../../../src/codec/found-extent.ts'
import { WORK_INPUT } from '../../../src/codec/hash.ts'
import { keyNumber } from '../../../src/codec/keys.ts'
import { WalkedExtent } from '../../../src/codec/located-extent.ts'
import { BlockCursor, wholeBlock } from '../../../src/codec/table/block-cursor.ts'
import { findInRow, rowCountOf, shapeOf } from '../../../src/codec/table/extent-block.ts'
import { summaryOf } from '../../../src/codec/table/pack.ts'
import { PackCursor } from '../../../src/codec/table/pack-cursor.ts'
import { findInLonePack, findInPack } from '../../../src/codec/table/pack-lookups.ts'
import { sectionsOffset } from '../../../src/codec/table/table-reader.ts'
import { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import { Random } from '../../support/random.ts'
import { seeds } from '../../support/seeds.ts'
import { appendedLog, cursorOf, deleteOf, packedTable } from './extent-rows.ts'
import { isCorrupt, open, sourceOf } from './table-rows.ts'

const ROWS = [
  ...appendedLog(0, 12, true).map((row, i) => (i < 4 ? deleteOf(row, 999) : row)),
  ...appendedLog(1, 4),
]
const { bytes: TABLE } = packedTable(ROWS, { compression: 'none', packRows: { min: 2, max: 4 } })
const MEMORY = TableMemory.open(sourceOf(TABLE), 't')
const PACK = TABLE.slice(MEMORY.packOffset(0), MEMORY.packOffset(0) + MEMORY.packs.lengthOf(0))
const [BASE, OFFSET] = [keyNumber(ROWS[4].key), keyNumber(ROWS[6].key)]

function flipped(bytes: Uint8Array, bit: number): Uint8Array {
  return bytes.with(bit >> 3, bytes[bit >> 3] ^ (1 << (bit & 7)))
}

function* damaged(bytes: Uint8Array, count: number): Generator<Uint8Array> {
  const random = new Random(seeds(1)[0])
  for (let round = 0; round < count; round++) {
    const copy = bytes.slice()
    for (let left = 1 + random.below(4); left > 0; left--) {
      const at = random.below(copy.length - 8)
      const kind = random.below(4)
      if (kind === 0)
        viewOf(copy).setFloat64(at & ~3, [NaN, Infinity, -1, 0.5, 1e300][random.below(5)], true)
      else copy[at] = kind === 1 ? [0, 1, 63, 128, 255][random.below(5)] : random.below(256)
    }
    yield copy
  }
}

function isFoundAlone(pack: Uint8Array, baseOffset = BASE): boolean {
  WORK_INPUT.set(pack)
  return findInLonePack(pack.length, baseOffset, OFFSET, Infinity)
}

test('a pack that is read alone is rejected after any flipped bit, and for another entry', () => {
  assert.equal(isFoundAlone(PACK), true)
  assert.equal(foundExtent().baseOffset, OFFSET)
  assert.equal(isFoundAlone(PACK, BASE + 1), false)
  assert.equal(isFoundAlone(new Uint8Array(PACK.length), 0), false)
  for (let bit = 0; bit < 8 * PACK.length; bit++)
    assert.equal(isFoundAlone(flipped(PACK, bit)), false)
})

test('a flipped bit in any byte of a table with packs is CORRUPTION', () => {
  for (let at = 0; at < TABLE.length; at++) {
    assert.ok(
      isCorrupt(() => cursorOf(flipped(TABLE, 8 * at + (at % 8)))),
      `byte ${at}`,
    )
  }
})

test('no decoder reads outside of a forged pack', () => {
  const [cursor, extent] = [new PackCursor(), new WalkedExtent()]
  const cut = Array.from(PACK, (_, length) => PACK.slice(0, length))
  let opened = 0
  for (const pack of [...cut, ...damaged(PACK, 4000)]) {
    const view = viewOf(pack)
    if (findInPack(view, 0, pack.length, OFFSET, Infinity) === HOLDS) {
      const { baseOffset, lastOffset } = foundExtent()
      assert.ok(baseOffset <= OFFSET && OFFSET <= lastOffset)
    }
    if (!cursor.open(view, 0, pack.length)) continue
    opened++
    summaryOf(view, 0)
    assert.ok(cursor.rowsBefore(OFFSET) <= cursor.rowCount)
    for (let row = 0; row < cursor.rowCount; row++) {
      cursor.moveTo(row)
      cursor.rebuildValue()
      cursor.walkRow(row, Infinity, extent)
    }
  }
  assert.ok(opened > 1000 && opened < 3500, `${opened} were opened`)
})

test('a forged block with packs gives rows or CORRUPTION', () => {
  const cursor = new BlockCursor()
  let corrupt = 0
  for (const bytes of damaged(open(TABLE).readBlock(0), 2000)) {
    const block = wholeBlock(bytes)
    const shape = shapeOf(block)
    for (let row = 0; row < Math.min(rowCountOf(shape), 4); row++) {
      findInRow(block, 0, bytes.length, shape, row, OFFSET, Infinity)
    }
    const read = (): void => {
      cursor.reset(block, 't', 0)
      for (const { key } of ROWS) if (cursor.seekVersion(key, 500)) cursor.value()
      for (cursor.seekFirst(); cursor.valid; cursor.next()) cursor.value()
      for (cursor.seekLast(); cursor.valid; cursor.prev()) cursor.compareKey(ROWS[6].key)
    }
    if (isCorrupt(read)) corrupt++
  }
  assert.ok(corrupt > 500, `only ${corrupt}`)
})

test('a forged directory is CORRUPTION, or names only bytes within blocks', () => {
  const { section } = MEMORY.packs
  const end = sectionsOffset(TABLE, TABLE.length, 't')
  const flips = Array.from({ length: 8 * section.length }, (_, bit) => flipped(section, bit))
  let corrupt = 0
  for (const directory of [...flips, ...damaged(section, 500)]) {
    const stored = putChecksum(new ByteWriter().raw(directory).u8(0)).view()
    const table = TABLE.slice()
    table.set(stored, end - stored.length)
    const read = (): void => {
      const memory = TableMemory.open(sourceOf(table), 't')
      const { packs, index } = memory
      for (const line of [0, 1])
        assert.ok(packs.find(packs.firstOf(line), packs.firstOf(line + 1), 0, OFFSET) < packs.count)
      for (let pack = 0; pack < packs.count; pack++) {
        const at = memory.packOffset(pack)
        assert.ok(at >= 0 && at + packs.lengthOf(pack) <= index.dataBytes)
      }
    }
    if (isCorrupt(read)) corrupt++
  }
  assert.ok(corrupt > 400 && corrupt < flips.length + 400, `${corrupt} were rejected`)
})
