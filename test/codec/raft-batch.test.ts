/**
 * Goal: Raft messages come over the wire as they were, in few bytes, and no bytes can do harm.
 * Method: golden bytes; round trips of one of each type and of random batches; every cut, random
 * flips and random bytes; counts that lie; all messages of random clusters (test/main/raft).
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import fc from 'fast-check'
import { ByteWriter, toHex } from '../../src/codec/bytes.ts'
import { isCorruption, isNewerFormat } from '../../src/codec/errors.ts'
import {
  FRAME_BYTES_MAX,
  FRAME_HEADER_BYTES,
  FRAME_RAFT,
} from '../../src/codec/net/frame-format.ts'
import { decodeRaftBatch } from '../../src/codec/raft/raft-batch-reader.ts'
import { RaftBatchWriter } from '../../src/codec/raft/raft-batch-writer.ts'
import {
  ACCEPTS_LEASE,
  BATCH_ENTRIES_MAX,
  BATCH_MESSAGES_MAX,
  type GroupMessage,
  type Message,
  PATIENT,
  WIRE_MESSAGE_TYPES,
} from '../../src/codec/raft/raft-messages.ts'
import { batches, FROM, ONE_OF_EACH, SNAPSHOT, TO, wireMessage } from './wire-messages.ts'

const GOLDEN: readonly string[] = [
  '81 00 00 05 04 63 00 00 00 00  00',
  '42 01 00 05 00 00 00 00 00 00  00',
  '03 01 00 06 04 63 00 00 00 00  00',
  '04 01 00 06 00 00 00 00 00 00  00',
  '05 02 00 06 04 63 62 00 00 00  02  00 01 02 0a0b  01 ff 00',
  '06 03 00 06 00 65 00 00 00 00  00',
  '46 09 00 06 02 09 00 07 00 00  00',
  '07 0a 00 06 00 00 d08603 00 ac02 00  00',
  '07 0b 00 06 00 00 d08603 00 ac02 00  00',
  '08 0c 00 06 00 00 00 00 ac02 00  00',
  '08 0d 00 06 00 00 00 00 ad02 00  00',
  '09 0e 00 06 00 00 00 00 00 00  00  e807 04 3a ' +
    '01010300010000000000000002000000000000002c01000000000000020001000000000000000200' +
    '000000000000010004000000000000000000 03 010203',
  '0a 0f 00 06 00 00 00 00 00 00  00',
  '0b 10 09 06 00 00 00 00 00 00  00',
  '0c 11 00 00 00 00 00 00 00 808080808020  00',
  '0d 12 00 06 00 65 00 00 00 03  00',
  '0e 13 09 00 00 00 00 00 00 00  01  00 03 01 05',
  '0f 14 00 00 00 00 00 00 00 00  00',
  '4f 15 00 00 05 65 00 00 00 00  00',
]

/** The content of the frame, without header and type. */
function encoded(messages: readonly (readonly [number, Message])[], self = FROM): Uint8Array {
  const writer = new RaftBatchWriter(self)
  for (const [group, message] of messages) writer.add(group, message)
  const frame = writer.finish()
  assert.equal(frame[FRAME_HEADER_BYTES], FRAME_RAFT)
  return frame.subarray(FRAME_HEADER_BYTES + 1)
}

function grouped(messages: readonly (readonly [number, Message])[]): object[] {
  return messages.map(([group, message]) => ({ group, message }))
}

/** Decodes the bytes. @returns undefined for CORRUPTION; any other error fails the test */
function tried(content: Uint8Array): GroupMessage[] | undefined {
  try {
    return decodeRaftBatch(content, FROM, TO)
  } catch (error) {
    if (isCorruption(error) || isNewerFormat(error)) return undefined
    throw error
  }
}

test('there is one of each type, and they have their golden bytes', () => {
  assert.deepEqual(
    [...new Set(ONE_OF_EACH.map(([, { type }]) => type))].sort(),
    [...WIRE_MESSAGE_TYPES].sort(),
  )
  assert.equal(toHex(encoded(ONE_OF_EACH)), GOLDEN.map(line => line.replaceAll(' ', '')).join(''))
})

test('the acknowledgement of a patient follower has its golden bytes', () => {
  const patient = wireMessage('appendResponse', { term: 6, index: 101, context: PATIENT })
  const bytes = encoded([[3, patient]])
  assert.equal(toHex(bytes), '06 03 00 06 00 65 00 00 00 01  00'.replaceAll(' ', ''))
  assert.deepEqual(decodeRaftBatch(bytes, FROM, TO), grouped([[3, patient]]))
})

test('a readIndex of version 4 has its golden bytes', () => {
  const request = wireMessage('readIndex', { term: 6, round: ACCEPTS_LEASE, context: 9 })
  const bytes = encoded([[3, request]])
  assert.equal(toHex(bytes), '0c 03 00 06 00 00 00 00 01 09  00'.replaceAll(' ', ''))
  assert.deepEqual(decodeRaftBatch(bytes, FROM, TO), grouped([[3, request]]))
})

test('one of each type comes back as it was', () => {
  assert.deepEqual(decodeRaftBatch(encoded(ONE_OF_EACH), FROM, TO), grouped(ONE_OF_EACH))
})

test('random batches come back as they were', () => {
  fc.assert(
    fc.property(batches, messages => {
      assert.deepEqual(decodeRaftBatch(encoded(messages), FROM, TO), grouped(messages))
    }),
    { numRuns: 500 },
  )
})

test('every cut is CORRUPTION or a batch of the messages before it', () => {
  const content = encoded(ONE_OF_EACH)
  let whole = 0
  for (let end = 0; end < content.length; end++) {
    const decoded = tried(content.slice(0, end))
    if (decoded === undefined) continue
    whole++
    assert.deepEqual(decoded, grouped(ONE_OF_EACH.slice(0, decoded.length)))
  }
  assert.equal(whole, ONE_OF_EACH.length)
})

test('flipped bytes are CORRUPTION or decode to what can be written again', () => {
  const flips = fc.array(fc.tuple(fc.nat(), fc.integer({ min: 1, max: 255 })), {
    minLength: 1,
    maxLength: 4,
  })
  let refused = 0
  fc.assert(
    fc.property(batches, flips, (messages, changes) => {
      const content = encoded(messages).slice()
      for (const [at, bits] of changes) content[at % content.length] ^= bits
      if (!isWellFormed(content)) refused++
    }),
    { numRuns: 2000 },
  )
  assert.ok(refused > 0)
})

test('random bytes are CORRUPTION or decode to what can be written again', () => {
  let refused = 0
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), content => {
      if (!isWellFormed(content)) refused++
    }),
    { numRuns: 2000 },
  )
  assert.ok(refused > 0)
})

/** Everything that decodes has safe numbers and known types, or the writer would refuse it. */
function isWellFormed(content: Uint8Array): boolean {
  const decoded = tried(content)
  if (decoded === undefined) return false
  const messages = decoded.map(({ group, message }) => [group, message] as const)
  assert.deepEqual(decodeRaftBatch(encoded(messages), FROM, TO), decoded)
  return true
}

test('errors name the message and the field', () => {
  const vote = encoded([[0, wireMessage('vote', { term: 5, index: 99, logTerm: 4 })]])
  const append = encoded([[0, wireMessage('append', { index: 9, entries: [entry(0, 10)] })]])
  const snapshot = encoded([[0, wireMessage('snapshot', { snapshot: SNAPSHOT })]])
  /** A copy with other bytes at this place. */
  const changed = (content: Uint8Array, at: number, ...bytes: number[]): Uint8Array =>
    Uint8Array.of(...content.subarray(0, at), ...bytes, ...content.subarray(at + 1))
  const cases: [string, Uint8Array, RegExp][] = [
    ['a cut', vote.subarray(0, -2), /message 0, context/],
    ['type 0', Uint8Array.of(0), /message 0, type: unknown type and flags 0/],
    ['type 0 again', Uint8Array.of(...vote, 0), /message 1, type: unknown/],
    ['a flag', changed(vote, 0, 0x21), /type: unknown type and flags 33/],
    ['a group', changed(vote, 1, 255, 255, 255, 255, 31), /group: \d+ is more/],
    ['a sender', changed(vote, 2, 9), /from: vote of member 9/],
    ['a count', changed(append, 10, 120), /entries: 120 of them, where 1 are/],
    ['an index', changed(append, 5, ...MAX), /entries: .* past 2\^53/],
    ['a term', changed(changed(append, 11, 1), 4, ...MAX), /term of an entry: .* past 2\^53/],
    ['a payload', append.subarray(0, -1), /payload of an entry/],
    ['a configuration', changed(snapshot, 15, 0), /configuration .*: .* version 0 is not known/],
  ]
  for (const [what, content, message] of cases) {
    assert.throws(
      () => decodeRaftBatch(content, FROM, TO),
      { code: 'CORRUPTION', message },
      `${what}: ${toHex(content)}`,
    )
  }
})

const MAX = [255, 255, 255, 255, 255, 255, 255, 15]

function entry(term: number, index: number): Message['entries'][number] {
  return { term, index, kind: 1, payload: Uint8Array.of(1) }
}

/** timeoutNow, or propose, up to its number of entries; all else is zero. */
const [TIMEOUT_NOW, PROPOSE] = [10, 14].map(code => Uint8Array.of(code, 0, 0, 0, 0, 0, 0, 0, 0, 0))

test('many messages in few bytes are refused before they fill the memory', () => {
  const messageBytes = TIMEOUT_NOW.length + 1
  const many = new Uint8Array((BATCH_MESSAGES_MAX + 1) * messageBytes)
  for (let at = 0; at < many.length; at += messageBytes) many.set(TIMEOUT_NOW, at)
  assert.equal(decodeRaftBatch(many.subarray(messageBytes), FROM, TO).length, BATCH_MESSAGES_MAX)
  assert.throws(() => decodeRaftBatch(many, FROM, TO), {
    code: 'CORRUPTION',
    message: /too many messages/,
  })
})

test('many entries in few bytes are refused before they fill the memory', () => {
  const count = new ByteWriter()
    .raw(PROPOSE)
    .varint(BATCH_ENTRIES_MAX + 1)
    .take()
  // An entry without payload is three zeros.
  const content = new Uint8Array(count.length + 3 * (BATCH_ENTRIES_MAX + 1))
  content.set(count)
  assert.throws(() => decodeRaftBatch(content, FROM, TO), {
    code: 'CORRUPTION',
    message: /entries: 1048577 of them, where 1048576 are possible/,
  })
})

test('what does not fit is INVALID_REQUEST, and the batch is as it was before', () => {
  const wrong: [string, Message, RegExp][] = [
    ['own', { ...wireMessage('vote'), type: 'appended' }, /type: appended/],
    ['from', wireMessage('vote', { from: 9 }), /from of vote/],
    ['negative', wireMessage('vote', { term: -1 }), /term must .* -1/],
    ['broken', wireMessage('vote', { index: 1.5 }), /index must .* 1.5/],
    ['huge', wireMessage('heartbeat', { commit: 2 ** 53 }), /commit must/],
    ['round', wireMessage('heartbeatResponse', { round: Number.NaN }), /round must .* NaN/],
    [
      'gap',
      wireMessage('append', { index: 1, entries: [entry(1, 3)] }),
      /index of an entry must be 2/,
    ],
    [
      'term',
      wireMessage('append', { logTerm: 2, entries: [entry(1, 1)] }),
      /term of an entry .* -1/,
    ],
    ['kind', wireMessage('propose', { entries: [{ ...entry(0, 0), kind: 256 }] }), /kind .* 256/],
    ['none', wireMessage('snapshot'), /snapshot/],
    [
      'size',
      wireMessage('snapshot', { snapshot: { ...SNAPSHOT, data: new Uint8Array(FRAME_BYTES_MAX) } }),
      /larger than a frame/,
    ],
  ]
  for (const [what, message, pattern] of wrong) {
    const writer = new RaftBatchWriter(FROM)
    writer.add(4, ONE_OF_EACH[7][1])
    const { bytes } = writer
    const expected = { code: 'INVALID_REQUEST', message: pattern }
    assert.throws(() => writer.add(5, message), expected, what)
    assert.equal(writer.bytes, bytes)
    writer.add(5, ONE_OF_EACH[8][1])
    assert.deepEqual(
      decodeRaftBatch(writer.finish().subarray(FRAME_HEADER_BYTES + 1), FROM, TO),
      grouped([
        [4, ONE_OF_EACH[7][1]],
        [5, ONE_OF_EACH[8][1]],
      ]),
    )
  }
  assert.throws(() => new RaftBatchWriter(FROM).add(2 ** 32, wireMessage('timeoutNow')), {
    code: 'INVALID_REQUEST',
    message: /group must/,
  })
})

test('heartbeats of a thousand quiet groups take a few bytes each', () => {
  const beats = Array.from({ length: 1000 }, (_, group): [number, Message] => [
    group,
    wireMessage('heartbeat', { term: 7, commit: 1_000_000 + 37 * group, round: 50_000 }),
  ])
  assert.ok(encoded(beats).length <= 16 * 1000, `${encoded(beats).length} bytes`)
})

test('a batch is full long before it reaches the limits of a frame', () => {
  const heartbeats = new RaftBatchWriter(FROM)
  while (!heartbeats.isFull) heartbeats.add(0, wireMessage('timeoutNow'))
  assert.equal(decodeRaftBatch(contentOf(heartbeats), FROM, TO).length, 4096)
  const large = new RaftBatchWriter(FROM)
  const payload = new Uint8Array(100_000)
  while (!large.isFull)
    large.add(0, wireMessage('propose', { entries: [{ ...entry(0, 0), payload }] }))
  assert.equal(decodeRaftBatch(contentOf(large), FROM, TO).length, 11)
})

function contentOf(writer: RaftBatchWriter): Uint8Array {
  return writer.finish().subarray(FRAME_HEADER_BYTES + 1)
}
