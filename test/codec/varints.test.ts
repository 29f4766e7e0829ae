/** Goal: varints that are written and read by words equal those of ByteWriter and ByteReader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { ByteReader, ByteWriter, viewOf } from '../../src/codec/bytes.ts'
import { DecodedVarints, putVarints, VARINT_BYTES_MAX } from '../../src/codec/varints.ts'

/** The least and the greatest number of each bit length. */
const EDGES = Array.from({ length: 53 }, (_, bits) => [2 ** bits, 2 ** (bits + 1) - 1]).flat()
const anyLength = fc
  .tuple(fc.maxSafeNat(), fc.integer({ min: 0, max: 53 }))
  .map(([number, shift]) => Math.floor(number / 2 ** shift))

/** A reader of these bytes. The spare bytes behind them would continue a varint. */
function padded(bytes: Uint8Array, filler = 0xff): ByteReader {
  const all = new Uint8Array(bytes.length + VARINT_BYTES_MAX).fill(filler)
  all.set(bytes)
  return new ByteReader(all, 'list', 0, bytes.length)
}

test('numbers of all lengths get the bytes of ByteWriter, and are read back', () => {
  const check = (numbers: number[]): void => {
    const expected = new ByteWriter()
    const ends = numbers.map(number => expected.varint(number).length)
    const bytes = new Uint8Array(numbers.length * VARINT_BYTES_MAX)
    const end = putVarints(viewOf(bytes), 0, Float64Array.from(numbers), 0, numbers.length)
    assert.deepEqual(bytes.slice(0, end), expected.take())
    const [reader, list] = [padded(expected.take()), new DecodedVarints()]
    assert.equal(list.read(reader, viewOf(reader.bytes), 1), numbers[0])
    assert.equal(list.read(reader, viewOf(reader.bytes), numbers.length - 1), numbers.at(-1))
    assert.deepEqual([...list.numbers.subarray(0, list.length)], numbers)
    assert.deepEqual([...list.ends.subarray(0, list.length)], ends)
    assert.equal(reader.remaining, 0)
  }
  check([0, ...EDGES, ...EDGES, ...EDGES])
  fc.assert(fc.property(fc.array(anyLength, { minLength: 1 }), check))
})

test('any bytes give the number of ByteReader, or its error', () => {
  const outcomeOf = (read: () => number): unknown => {
    try {
      return read()
    } catch (error) {
      return error
    }
  }
  const anyByte = fc.oneof(fc.nat(255), fc.constantFrom(0x0f, 0x10, 0x80, 0x80, 0xff, 0xff))
  const check = (bytes: number[], filler: number): void => {
    const [byWords, byBytes] = [0, 1].map(() => padded(Uint8Array.from(bytes), filler))
    const found = outcomeOf(() => new DecodedVarints().read(byWords, viewOf(byWords.bytes), 1))
    assert.deepEqual(
      [found, byWords.position],
      [outcomeOf(() => byBytes.varint()), byBytes.position],
    )
  }
  for (const last of [0x0f, 0x10, 0x80]) check([...new Array(7).fill(0xff), last], 0)
  const bytes = fc.array(anyByte, { maxLength: 10 })
  fc.assert(fc.property(bytes, fc.constantFrom(0, 0xff), check), { numRuns: 1000 })
})
