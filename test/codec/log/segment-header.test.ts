/**
 * Goal: the bytes of a segment's header never change by accident, and nothing damaged decodes.
 * Method: golden bytes; headers with one field that is wrong under a right checksum.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import fc from 'fast-check'
import { toHex } from '../../../src/codec/bytes.ts'
import {
  decodeLogRecord,
  emptyLogRecord,
  encodeLogRecord,
  LOG_RECORD_HEADER_BYTES,
  LOG_SEGMENT_HEADER,
  logRecordBytes,
} from '../../../src/codec/log/log-format.ts'
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  type LogSegmentHeader,
  markLeftovers,
  parseSegmentName,
  segmentHeaderBytes,
  segmentName,
} from '../../../src/codec/log/segment-header.ts'

const GROUP = { group: 1, term: 5, vote: 2, cutIndex: 100, cutTerm: 4, configuration: undefined }
const HEADER: LogSegmentHeader = {
  sequence: 2,
  previousEnd: 4000,
  fileBytesMin: 1048576,
  startBytes: 4096,
  groups: [
    { ...GROUP, configuration: { index: 99, bytes: Uint8Array.of(1, 2, 3) } },
    { ...GROUP, group: 2 },
  ],
}

const GOLDEN =
  '88000000c11e34760100000000000000000000000000100000000000000000000000000000000000' +
  '574d4c47020000000200000000000000a00f00000010000002000000000000000100000003000000' +
  '05000000000000000200000000000000640000000000000004000000000000006300000000000000' +
  '01020300000000000200000000000000050000000000000002000000000000006400000000000000' +
  '04000000000000000000000000000000'

function decoded(bytes: Uint8Array): LogSegmentHeader {
  const record = emptyLogRecord()
  assert.equal(decodeLogRecord(bytes, 0, bytes.length, record), bytes.length)
  return decodeSegmentHeader(bytes, record, 'x.log')
}

/** The record with this payload, its checksum right. */
function recordOf(payload: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(logRecordBytes(payload.length))
  encodeLogRecord(bytes, 0, LOG_SEGMENT_HEADER, 0, 0, 0, 1048576, 0, 0, payload)
  return bytes
}

test('the header of a file with leftovers has the kind 1', () => {
  const bytes = encodeSegmentHeader(HEADER)
  markLeftovers(bytes)
  assert.equal(toHex(bytes), `8800000065c870120101${GOLDEN.slice(20)}`)
  assert.deepEqual(decoded(bytes), HEADER)
})

test('a header has its golden bytes and gives the state of the groups back', () => {
  const bytes = encodeSegmentHeader(HEADER)
  assert.equal(bytes.length, segmentHeaderBytes(HEADER.groups))
  assert.equal(toHex(bytes), GOLDEN)
  assert.deepEqual(decoded(bytes), HEADER)
})

test('every header comes back from its bytes', () => {
  const number = fc.maxSafeNat()
  const u32 = fc.integer({ min: 0, max: 2 ** 32 - 1 })
  const plain = { noNullPrototype: true }
  const bytes = fc.uint8Array({ minLength: 1, maxLength: 40 })
  const configuration = fc.option(fc.record({ index: number, bytes }, plain), { nil: undefined })
  const state = { term: number, vote: number, cutIndex: number, cutTerm: number, configuration }
  const groups = fc.array(fc.record({ group: u32, ...state }, plain), { maxLength: 5 })
  const header = fc.record(
    { sequence: number, previousEnd: u32, fileBytesMin: u32, startBytes: u32, groups },
    plain,
  )
  fc.assert(
    fc.property(header, value => {
      assert.deepEqual(decoded(encodeSegmentHeader(value)), value)
    }),
  )
})

test('a header with one field that is wrong is CORRUPTION naming the file', () => {
  const payload = encodeSegmentHeader(HEADER).subarray(LOG_RECORD_HEADER_BYTES)
  const wrong: [RegExp, number, number][] = [
    [/not the header/, 0, 0x58],
    [/version 1/, 4, 1],
    [/past 2\^53/, 15, 255],
    [/bytes too many/, 24, 1],
    [/ends early/, 24, 3],
    [/ends early/, 36, 9],
    [/ends early/, 38, 255],
    [/past 2\^53/, 47, 255],
    [/past 2\^53/, 79, 255],
  ]
  for (const [message, at, byte] of wrong) {
    const damaged = payload.slice()
    damaged[at] = byte
    const details = { file: 'x.log', offset: 0 }
    assert.throws(() => decoded(recordOf(damaged)), { code: 'CORRUPTION', message, details })
  }
  for (let end = 0; end < payload.length; end++) {
    assert.throws(() => decoded(recordOf(payload.slice(0, end))), { code: 'CORRUPTION' })
  }
})

test('only names of 20 digits are segments', () => {
  assert.equal(segmentName(7), '00000000000000000007.log')
  assert.equal(segmentName(7, true), '00000000000000000007.ended.log')
  for (const isEnded of [false, true]) {
    assert.deepEqual(parseSegmentName(segmentName(7, isEnded)), { sequence: 7, isEnded })
  }
  for (const name of ['7.log', `${segmentName(7)}.new`, 'LOCK']) {
    assert.equal(parseSegmentName(name), null)
  }
})
