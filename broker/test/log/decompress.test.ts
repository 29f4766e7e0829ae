/**
 * Goal: the decoders give back what any encoder was given, notice damage, and stop at their limit.
 * Method: text with runs and repetitions of all lengths goes through the encoders of npm, and
 * through the programs lz4 and zstd where they are installed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { CODEC, decompress } from '../../src/compression/decompress.ts'
import { lz4Header } from '../../src/compression/lz4.ts'
import { COMPRESSED, outputOf } from '../compressors.ts'

const MIB = 1024 * 1024
const SEED = 24

/** Pieces that are each repeated. */
const TEXT = fc
  .array(fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 300, size: 'max' }), fc.nat(20)), {
    minLength: 1,
    maxLength: 20,
  })
  .map(pieces =>
    Buffer.concat(
      pieces.map(([piece, times], i) => {
        const unit = i % 2 === 0 ? piece : piece.subarray(0, 1 + (piece.length % 9))
        return Buffer.alloc(piece.length * (1 + times), unit)
      }),
    ),
  )

for (const [name, [codec, compress]] of Object.entries(COMPRESSED)) {
  test(`${name}: all comes back, if the limit has room for it`, () => {
    const property = fc.property(TEXT, text => {
      const input = Buffer.from(compress(text))
      assert.ok(decompress(codec, input, text.length).equals(text))
      if (text.length === 1) return
      assert.throws(() => decompress(codec, input, text.length - 1), { name: 'TooLargeError' })
      const cut = input.subarray(0, -1)
      assert.throws(() => decompress(codec, cut, MIB), { name: 'DamageError' })
    })
    fc.assert(property, { seed: SEED, numRuns: 30 })
  })
}

const PROGRAMS = [
  ['lz4', 3, [[], ['-B4', '-BD'], ['-B4', '-BX', '--no-frame-crc'], ['-B5', '-3']]],
  ['zstd', 4, [['-1'], ['--no-check', '--long=27']]],
] as const

for (const [program, codec, variants] of PROGRAMS) {
  test(`what the program ${program} writes`, context => {
    if (outputOf(program, [], Buffer.alloc(0)) === undefined) {
      return context.skip(`${program} is not installed`)
    }
    const sample = Buffer.concat(fc.sample(TEXT, { seed: SEED, numRuns: 20 }))
    // More than the decoders begin with.
    const text = Buffer.alloc(5 * MIB, sample)
    for (const flags of variants) {
      const input = outputOf(program, [...flags], text) as Buffer
      assert.ok(decompress(codec, input, 100 * MIB).equals(text), flags.join(' '))
      if (flags.length === 2 && program === 'zstd') continue
      // These frames have checksums.
      input[input.length - 9] ^= 1
      assert.throws(() => decompress(codec, input, 100 * MIB), { name: 'DamageError' })
    }
  })
}

test('snappy: copies reach no further back than their block, which is as long as it says', () => {
  const decode = (hex: string): string => decompress(2, Buffer.from(hex, 'hex'), MIB).toString()
  const header = '82534e41505059000000000100000001'
  // A literal, then a copy with a distance of four bytes.
  assert.equal(decode('060461620f02000000'), 'ababab')
  assert.equal(decode(`${header}00000003010061${header}00000003010062`), 'ab')
  for (const hex of ['070461620f02000000', `${header}00000003010061000000030401 01`, '040100']) {
    assert.throws(() => decode(hex.replace(' ', '')), { name: 'DamageError' })
  }
})

test('LZ4: a copy has its source in its block, near the end of the block and far from it', () => {
  const text = Buffer.from('abcdefghijklmn')
  const sized = (...bytes: number[]) => [bytes.length, 0, 0, 0, ...bytes]
  for (const lastBytes of [20, 200]) {
    const last = Buffer.alloc(lastBytes, 'z')
    for (let distance = 0; distance <= text.length + 1; distance++) {
      const first = sized(0xe0, ...text)
      const second = sized(0xef, ...text, distance, 0, 21, 0xf0, lastBytes - 15, ...last)
      const header = lz4Header(Uint8Array.of(0, 0x40))
      const frame = Buffer.from([...header, ...first, ...second, 0, 0, 0, 0])
      const decode = () => decompress(CODEC.LZ4, frame, MIB)
      if (distance === 0 || distance > text.length) assert.throws(decode, /a copy has no source/)
      else {
        const copy = Buffer.alloc(40, text.subarray(-distance))
        assert.deepEqual(decode(), Buffer.concat([text, text, copy, last]))
      }
    }
  }
})
