/**
 * Goal: Produce refuses the frames that Kafka refuses, and mends those that only some consumers
 * read. frames-consumers.test.ts has these consumers.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import lz4 from 'lz4js'
import { decompress } from '../../src/compression/decompress.ts'
import { Flaws } from '../../src/compression/flaws.ts'
import { encodeLz4 } from '../../src/compression/lz4-encoder.ts'
import { findRecord } from '../../src/log/read/records.ts'
import { RecordChecks } from '../../src/log/record-checks.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { checkBatch, type RecordBatch } from '../../src/protocol/record-batch.ts'
import { TopicConfigs } from '../../src/topics/configs.ts'
import { openBatches } from '../../src/upkeep/compaction/checked-batches.ts'
import { batchBytes } from '../batches.ts'
import { plainZstd } from '../compressors.ts'
import { FRAMES, type Frame, noise } from '../frames.ts'
import { IN_PLACE } from '../support/long-work.ts'

const MIB = 1024 * 1024
const PRODUCER = { producerId: 7, producerEpoch: 3, baseSequence: 11, isTransactional: true }

function admit(bytes: Buffer, limit = MIB, checks = new RecordChecks(8 * MIB, 0)): RecordBatch {
  const configs = new TopicConfigs(new Map([['max.message.bytes', String(limit)]]))
  return checks.admit(checkBatch(Buffer.from(bytes), limit), configs)
}

/** The records of a payload that has no flaw. */
function flawless(codec: number, payload: Buffer): Buffer {
  const flaws = new Flaws()
  const records = Buffer.from(decompress(codec, payload, 8 * MIB, flaws))
  assert.deepEqual(flaws, new Flaws())
  return records
}

function named(name: string): Frame {
  return FRAMES.find(frame => frame.name === name) as Frame
}

for (const { name, fate, batch, value } of FRAMES) {
  test(`${name} is ${fate}`, () => {
    const sent = batch(PRODUCER)
    if (fate === 'refused') return assert.throws(() => admit(sent), { code: ERROR.INVALID_RECORD })
    // The check of its framing and its checksum.
    const stored = checkBatch(admit(sent).bytes, MIB)
    assert.equal(stored.bytes.equals(sent), fate === 'kept')
    const plain = batchBytes({ ...PRODUCER, values: [value] })
    assert.ok(flawless(stored.compression, stored.payload).equals(plain.subarray(61)))
    assert.deepEqual(stored.bytes.subarray(23, 61), plain.subarray(23, 61))
    assert.ok(stored.isTransactional)
  })
}

test('what lz4js writes stays LZ4, and may be as large as its topic allows', () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'b', 'cdef'), maxLength: 400, size: 'max' })
  let rewritten = 0
  const property = fc.property(text, value => {
    const sent = batchBytes({ values: [value], codec: [3, lz4.compress] })
    const { payload } = admit(sent, sent.length)
    if (!payload.subarray(7).equals(sent.subarray(68))) rewritten++
    assert.ok(flawless(3, payload).equals(batchBytes({ values: [value] }).subarray(61)))
  })
  fc.assert(property, { seed: 1, numRuns: 300 })
  assert.ok(rewritten > 0 && rewritten < 300)
})

test("the broker's LZ4 has literals and copies of every length", () => {
  for (let length = 1; length < 560; length++) {
    const text = Buffer.from(`${noise(length)}${'a'.repeat(length)}${noise(length % 20, 'end')}`)
    const frame = encodeLz4(text)
    assert.ok(flawless(3, frame).equals(text))
    assert.ok(frame.length < length + 60)
  }
})

test('compressing again has limits for a batch and for a request', () => {
  const twoFrames = (records: Buffer): Buffer =>
    Buffer.concat([records, Buffer.alloc(0)].map(plainZstd))
  const sent = batchBytes({ value: Buffer.alloc(MIB), codec: [4, twoFrames] })
  const checks = new RecordChecks(2 * MIB, 0)
  assert.equal(admit(sent, MIB, checks).compression, 1)
  const code = ERROR.MESSAGE_TOO_LARGE
  assert.throws(() => admit(sent, MIB, checks), { code, message: /another one.*requestBytesMax/ })
  // Each part is a frame of its own, so the run takes four bytes for a block.
  const inParts = (records: Buffer): Buffer =>
    Buffer.concat([records.subarray(0, 20), records.subarray(20)].map(plainZstd))
  const dense = batchBytes({ value: Buffer.alloc(MIB), codec: [4, inParts] })
  assert.throws(() => admit(dense, dense.length), { code, message: /2 times max.message.bytes/ })
})

test('batches that an earlier release has stored with a fault are still read', async () => {
  const names = ['LZ4: one last literal', 'LZ4: an empty stored block', 'LZ4: of lz4js']
  for (const name of [...names, 'zstd: a window of 144 MiB']) {
    const bytes = named(name).batch({ timestamps: [1000] })
    const extent = { baseOffset: 0, lastOffset: 0, maxTimestamp: 1000, bytes }
    const [{ records }] = openBatches(extent, { bound: 1, batchBytesMax: MIB })
    assert.ok(records.includes(named(name).value))
    // An unreadable batch would be found, to be safe.
    const untimed = checkBatch(named(name).batch({ timestamps: [1000], maxTimestamp: -1 }), MIB)
    assert.equal(await findRecord(IN_PLACE, untimed, 1001, 0), undefined)
  }
})
