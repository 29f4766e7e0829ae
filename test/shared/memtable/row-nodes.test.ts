/**
 * Goal: keys of nodes are compared as their bytes are, and come back as they went in.
 * Method: random keys that share words, end in zero bytes, and lie anywhere in larger arrays.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import fc from 'fast-check'
import { toHex } from '../../../src/codec/bytes.ts'
import { Arena } from '../../../src/shared/memtable/arena.ts'
import { PADDED_WORDS, RowNodes, SearchKey } from '../../../src/shared/memtable/row-nodes.ts'

const search = new SearchKey()

function newNodes(): RowNodes {
  return new RowNodes(new Arena(new SharedArrayBuffer(8_388_608), 1, 2))
}

/** Few keys that differ by zero bytes at their ends, in each word, and only past two words. */
const keyArbitrary = fc.oneof(
  fc.array(fc.constantFrom(0, 1, 0x80, 0xff), { maxLength: 5 }),
  fc
    .tuple(fc.constantFrom(7, 8, 9, 12), fc.array(fc.constantFrom(0, 0xff), { maxLength: 5 }))
    .map(([length, end]) => [...new Uint8Array(length).fill(0x61), ...end]),
)

describe('a search key', () => {
  test('is what was set, whatever was in it before', () => {
    const key = new SearchKey(8)
    const copy = new SearchKey(4)
    const byWords = new SearchKey()
    const nodes = newNodes()
    fc.assert(
      fc.property(
        fc.uint8Array({ maxLength: 80, size: 'max' }),
        fc.nat({ max: 3 }),
        (bytes, start) => {
          const shifted = Uint8Array.from([
            ...new Uint8Array(start).fill(0xee),
            ...bytes,
            0xee,
            0xee,
          ])
          key.set(shifted, start, bytes.length)
          const node = nodes.create(key, 1, false, 0)
          // The arena is large, yet not endless.
          fc.pre(node !== 0)
          const back = new Uint8Array(bytes.length + 4).fill(0xcc)
          nodes.keyBytesInto(node, back, 2)
          assert.equal(toHex(back), `cccc${toHex(bytes)}cccc`)
          nodes.keyInto(node, copy)
          assert.equal(copy.length, bytes.length)
          assert.equal(nodes.compare(node, copy), 0)
          // A block compares so many words of every key.
          const padded = Uint8Array.from([...bytes, ...new Uint8Array(4 * PADDED_WORDS)])
          const view = new DataView(padded.buffer)
          const words = Array.from({ length: PADDED_WORDS }, (_, i) => view.getUint32(i * 4))
          assert.deepEqual([...key.words.subarray(0, PADDED_WORDS)], words)
          assert.deepEqual([...copy.words.subarray(0, PADDED_WORDS)], words)
          byWords.setFrom(new DataView(shifted.buffer), start, bytes.length)
          assert.deepEqual([...byWords.words.subarray(0, PADDED_WORDS)], words)
          assert.equal(nodes.compare(node, byWords), 0)
        },
      ),
      { numRuns: 2000 },
    )
  })

  test('compares with a node as the bytes do', () => {
    const nodes = newNodes()
    const bytesArbitrary = keyArbitrary.map(bytes => Uint8Array.from(bytes))
    fc.assert(
      fc.property(bytesArbitrary, bytesArbitrary, (a, b) => {
        const node = nodes.create(search.set(a, 0, a.length), 1, false, 0)
        const order = nodes.compare(node, search.set(b, 0, b.length))
        assert.equal(Math.sign(order), Buffer.compare(a, b))
        const other = nodes.create(search.set(b, 0, b.length), 2, false, 0)
        assert.equal(nodes.sameKey(node, other), order === 0)
      }),
      { numRuns: 3000 },
    )
  })
})
