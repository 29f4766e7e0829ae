/**
 * Goal: the invariants of compression/loops.ts hold, and the loops do nearly all the work.
 * Method: damaged batches from seeds, with other bytes in the loops' memory and without loops; spies
 * count what is left to TypeScript.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { noise } from '../../../../test/support/random.ts'
import { eventOf } from '../../../bench/clients/events.ts'
import { CODEC, decompress } from '../../../src/compression/decompress.ts'
import { Loops, SLACK, WINDOW_BYTES } from '../../../src/compression/loops.ts'
import { LOOPS_BASE64 } from '../../../src/compression/loops-binary.ts'
import { lz4Header } from '../../../src/compression/lz4.ts'
import { encodeLz4 } from '../../../src/compression/lz4-encoder.ts'
import { RecordReader } from '../../../src/protocol/record-reader.ts'
import { batchBytes } from '../../batches.ts'
import { COMPRESSED, type Codec, framedSnappy } from '../../compressors.ts'
import { admitted, NO_LIMITS, NOW, sampleOf } from './mutated-batches.ts'
import { assertSameVerdicts } from './same-verdicts.ts'

const MIB = 1024 * 1024
const CODECS = {
  LZ4: [CODEC.LZ4, encodeLz4],
  snappy: COMPRESSED.snappy,
  'snappy of Java': [CODEC.SNAPPY, records => framedSnappy(records, 32 * 1024)],
} satisfies Record<string, Codec>

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

function spareLoops(): Loops {
  return Loops.spare(MIB) ?? assert.fail('there are no loops')
}

/** Without the length before them. @param text of 128 to 16 383 bytes */
function snappyElements(text: Buffer): Uint8Array {
  return COMPRESSED.snappy[1](text).subarray(2)
}

/** Without the frame around them. */
function lz4Sequences(text: Buffer): Buffer {
  return encodeLz4(text).subarray(11, -4)
}

function lz4Frame(sequences: Buffer): Buffer {
  const length = Buffer.alloc(4)
  length.writeUInt32LE(sequences.length)
  return Buffer.concat([lz4Header(Uint8Array.of(0, 0x70)), length, sequences, Buffer.alloc(4)])
}

async function dropLoops(): Promise<void> {
  // A WeakRef keeps its target until the end of the turn in which it was read.
  await nextTurn()
  collectGarbage()
}

test('mutated batches fare the same with and without loops', { timeout: 120_000 }, () =>
  assertSameVerdicts(0, 500),
)

test("no byte of an earlier batch reaches a verdict, not even its undamaged twin's", () => {
  const loops = spareLoops()
  const fillings = [Buffer.of(0), Buffer.of(1), Buffer.of(0xff), noise(997, 1)]
  for (let seed = 0; seed < 200; seed++) {
    const sample = sampleOf(seed)
    // The twin leaves just the bytes that a cut or damaged batch lacks.
    admitted({ bytes: sample.intact, limits: NO_LIMITS, requestBytesMax: 16 * MIB })
    const verdict = admitted(sample)
    for (const filling of fillings) {
      Buffer.from(loops.output.buffer).fill(filling)
      assert.equal(admitted(sample), verdict, `seed ${seed}`)
    }
  }
})

for (const [name, [codec, compress]] of Object.entries(CODECS)) {
  test(`${name}: a batch that is cut anywhere is not completed by the one before`, () => {
    const values = [eventOf(1), eventOf(2), 'a'.repeat(300), eventOf(1)]
    const timestamps = values.map(() => NOW)
    const records = batchBytes({ timestamps, values }).subarray(61)
    const verdictOf = (payload: Uint8Array): string => {
      const bytes = batchBytes({ timestamps, codec: [codec, () => payload] })
      return admitted({ bytes, limits: NO_LIMITS, requestBytesMax: MIB })
    }
    const whole = compress(records)
    const cuts = [
      ...Array.from(whole, (_, length) => whole.subarray(0, length)),
      ...Array.from({ length: 40 }, (_, i) => compress(records.subarray(0, -1 - i))),
    ]
    for (const cut of cuts) {
      assert.match(verdictOf(whole), /^taken/)
      assert.match(verdictOf(cut), /^KafkaError/)
    }
  })

  test(`${name}: the loops take nearly all of a plain batch`, t => {
    const values = Array.from({ length: 1600 }, (_, i) => eventOf(i))
    values.push('a'.repeat(5000), 'abc'.repeat(5000))
    const timestamps = values.map((_, i) => NOW + i)
    const bytes = batchBytes({ timestamps, values, keys: ['key'], codec: [codec, compress] })
    const loop = t.mock.method(Loops.prototype, codec === CODEC.LZ4 ? 'lz4' : 'snappy')
    const next = t.mock.method(RecordReader.prototype, 'next')
    assert.match(admitted({ bytes, limits: NO_LIMITS, requestBytesMax: MIB }), /^taken/)
    const { calls } = loop.mock
    const taken = calls.reduce((sum, call) => sum + Number(call.result) - call.arguments[0], 0)
    assert.ok(taken > 0.995 * bytes.length, `${taken} of ${bytes.length} bytes`)
    assert.ok(calls.length < 30, `${calls.length} calls`)
    assert.equal(next.mock.callCount(), 0)
  })
}

test('no copy reaches before its block, where the bytes of an earlier batch lie', () => {
  const text = Buffer.from('abcdefgh')
  for (let distance = 0; distance <= text.length + 2; distance++) {
    const literal = [12, 7 << 2, ...text]
    // Each has the text, and a copy of four bytes.
    const payloads = [
      [CODEC.SNAPPY, Buffer.of(...literal, 1, distance)],
      [CODEC.SNAPPY, Buffer.of(...literal, (3 << 2) | 2, distance, 0)],
      [CODEC.SNAPPY, Buffer.of(...literal, (3 << 2) | 3, distance, 0, 0, 0)],
      [CODEC.LZ4, lz4Frame(Buffer.of(0x80, ...text, distance, 0, 0))],
    ] as const
    for (const [codec, payload] of payloads) {
      const decode = (): Buffer => decompress(codec, payload, MIB)
      if (distance === 0 || distance > text.length) assert.throws(decode, /a copy has no source/)
      else assert.deepEqual(decode().subarray(8), Buffer.alloc(4, text.subarray(-distance)))
    }
  }
})

test('a window may end at any byte of a block', () => {
  const text = Buffer.from(eventOf(1) + 'a'.repeat(600) + eventOf(2))
  const [elements, sequences] = [snappyElements(text), lz4Sequences(text)]
  // A long literal moves the encoded text across the end of the first window.
  for (let count = WINDOW_BYTES - 700; count <= WINDOW_BYTES; count++) {
    const filler = Buffer.alloc(count, '-')
    const size = count + text.length
    const snappy = [
      size | 0x80,
      (size >> 7) | 0x80,
      size >> 14,
      61 << 2,
      count - 1,
      (count - 1) >> 8,
    ]
    const continued = [...Buffer.alloc(Math.floor((count - 15) / 255), 255), (count - 15) % 255]
    const lz4 = [Buffer.of(0xf0, ...continued), filler, Buffer.of(1, 0), sequences]
    for (const [codec, payload] of [
      [CODEC.SNAPPY, Buffer.concat([Buffer.from(snappy), filler, elements])],
      [CODEC.LZ4, lz4Frame(Buffer.concat(lz4))],
    ] as const) {
      assert.ok(decompress(codec, payload, MIB).subarray(-text.length).equals(text), `${count}`)
    }
  }
})

test('a loop writes only between the end of the output and the slack behind its room', () => {
  const loops = spareLoops()
  const text = Buffer.concat([noise(600, 1), Buffer.alloc(700, 'abc'), noise(600, 1), noise(20, 2)])
  const blocks = { lz4: lz4Sequences(text), snappy: snappyElements(text) }
  const [floor, mark] = [100, 0x55]
  for (const codec of ['lz4', 'snappy'] as const) {
    loops.load(Buffer.from(blocks[codec]))
    const progress = { length: floor, copyAt: -1, room: floor, floor }
    for (; progress.room <= floor + text.length; progress.room++) {
      const memory = loops.output.subarray(0, 4096).fill(mark)
      progress.length = floor
      loops[codec](0, blocks[codec].length, progress)
      const { length, room } = progress
      assert.ok(length <= room)
      assert.ok(memory.subarray(floor, length).equals(text.subarray(0, length - floor)))
      const outside = Buffer.concat([memory.subarray(0, floor), memory.subarray(room + SLACK)])
      assert.ok(outside.equals(Buffer.alloc(outside.length, mark)), `${codec}, room ${room}`)
    }
    assert.ok(progress.length > text.length - 20)
  }
})

test('the threads have the compiled loops too', () => {
  const compiled = (file: string): string => join(import.meta.dirname, '../../../src', file)
  // The build for coverage has no bundles: its threads import what this one does.
  const files = existsSync(compiled('bundle.cjs'))
    ? ['log/check-worker.cjs', 'upkeep/compaction/cleaner-worker.cjs']
    : ['compression/loops-binary.js']
  assert.notEqual(LOOPS_BASE64, '')
  for (const file of files) assert.ok(readFileSync(compiled(file)).includes(LOOPS_BASE64), file)
})

test('the garbage collector takes the memory that a large batch has left', async () => {
  const text = Buffer.alloc(8 * MIB, eventOf(1))
  const decoded = new WeakRef(decompress(CODEC.LZ4, encodeLz4(text), 8 * MIB).buffer)
  assert.ok(spareLoops().output.buffer === decoded.deref())
  await dropLoops()
  assert.equal(decoded.deref(), undefined)
  assert.ok(spareLoops().output.length < 2 * MIB)
})

test('a batch is decoded whole when the memory of the loops cannot grow', async t => {
  await dropLoops()
  const loops = spareLoops()
  const { WebAssembly: api } = globalThis as unknown as {
    WebAssembly: { Memory: { prototype: { grow(): number } } }
  }
  t.mock.method(api.Memory.prototype, 'grow', () => {
    throw new RangeError('Unable to grow instance memory')
  })
  const text = Buffer.alloc(2 * loops.output.length, eventOf(1))
  for (const [codec, compress] of Object.values(CODECS)) {
    assert.ok(decompress(codec, Buffer.from(compress(text)), text.length).equals(text))
  }
})
