/**
 * Goal: a paged index finds what the whole one finds, and reads one page for that.
 * Method: random tables with long keys, so that they have many pages.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { wholeBlock } from '../../../src/codec/table/block-cursor.ts'
import { decodeStoredBlock, readTop } from '../../../src/codec/table/table-reader.ts'
import { PagedIndex } from '../../../src/shared/tables/paged-index.ts'
import { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import { build, sourceOf } from '../../codec/table/table-rows.ts'

function keyOf(number: number, length: number): Uint8Array {
  const key = new Uint8Array(length).fill(9)
  new DataView(key.buffer).setUint16(length - 2, number)
  return key
}

function indexesOf(count: number, keyLength: number, timestampOf: (i: number) => number) {
  const rows = Array.from({ length: count }, (_, i) => {
    const value = Uint8Array.of(10 + timestampOf(i), 0)
    return { key: keyOf(2 * i + 1, keyLength), sequence: 1, isDelete: false, value }
  })
  const { bytes } = build(rows, { blockBytes: 64 })
  const top = TableMemory.of(readTop(sourceOf(bytes), 'table'), 'table')
  const pagesRead = new Set<number>()
  const paged: PagedIndex = new PagedIndex(top, number => {
    pagesRead.add(number)
    const { offset, storedBytes, rawBytes } = paged.placeOf(number)
    const stored = bytes.subarray(offset, offset + storedBytes)
    return wholeBlock(decodeStoredBlock(stored, rawBytes, { file: 'table' }))
  })
  return { whole: TableMemory.open(sourceOf(bytes), 'table'), top, paged, pagesRead }
}

test('keys, separators, places and timestamps are those of the whole index', () => {
  const keyLengths = fc.constantFrom(2, 29, 700, 9000)
  fc.assert(
    fc.property(fc.nat(400), keyLengths, fc.nat(1000), (count, keyLength, seed) => {
      const { whole, paged, pagesRead } = indexesOf(count, keyLength, i => (i * i + seed) % 199)
      assert.equal(paged.blockCount, whole.blockCount)
      for (let number = 0; number <= 2 * count + 1; number += 1 + (seed % 7)) {
        pagesRead.clear()
        const key = keyOf(number, keyLength)
        const block = paged.findBlock(key)
        assert.equal(block, whole.findBlock(key))
        if (block === whole.blockCount) continue
        assert.deepEqual(paged.placeOf(block), whole.placeOf(block))
        assert.deepEqual(paged.separator(block), new Uint8Array(whole.separator(block)))
        assert.equal(pagesRead.size, 1)
        const [timestamp, last] = [150 + (number % 60), keyOf(number + (seed % 300), keyLength)]
        const reaching = whole.firstReaching(block, timestamp, last)
        assert.equal(paged.firstReaching(block, timestamp, last), reaching)
      }
    }),
    { numRuns: 30 },
  )
})

test('the top is a small part of the index, and a search by time reads one page of many', () => {
  const { whole, top, paged, pagesRead } = indexesOf(5000, 29, i => (i === 4321 ? 200 : 1))
  assert.ok(top.sizeBytes < whole.sizeBytes / 10, `${top.sizeBytes} of ${whole.sizeBytes} bytes`)
  assert.equal(paged.firstReaching(0, 100, keyOf(65_535, 29)), 4321)
  assert.deepEqual([pagesRead.size, top.index.blockCount > 30], [1, true])
})
