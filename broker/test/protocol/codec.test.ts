/**
 * Goal: the codec of every message gives back what it has written, and refuses anything else.
 * Method: random contents of all messages in all versions; the same bytes cut short or changed; and
 * some frames written by hand.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { ApiName } from '../../src/protocol/apis.ts'
import { ProtocolError, WireReader, WireWriter } from '../../src/protocol/wire.ts'
import { contentOf, decode, encode, labelOf, MESSAGES, messageOf } from './contents.ts'

const TIMEOUT = { timeout: 120_000 }

/** Reads a request that is written in hexadecimal digits. */
function read(api: ApiName, version: number, hex: string): unknown {
  return decode(messageOf(api, version, 'request'), Buffer.from(hex.replaceAll(' ', ''), 'hex'))
}

function refuses(api: ApiName, version: number, hex: string, message: RegExp): void {
  assert.throws(() => read(api, version, hex), { name: 'ProtocolError', message })
}

test('text that is no uuid is refused, so no old memory is sent in its place', () => {
  for (const text of ['', '00112233', 'x0112233-4455-6677-8899-aabbccddeeff']) {
    assert.throws(() => new WireWriter().uuid(text), /is no uuid$/)
  }
})

test('all messages are read as they were written', TIMEOUT, () => {
  for (const message of MESSAGES) {
    const isSame = fc.property(contentOf(message), content => {
      assert.deepEqual(decode(message, encode(message, content)), content, labelOf(message))
    })
    fc.assert(isSame, { numRuns: 20 })
  }
})

test('in steps, all messages have the same bytes and contents', TIMEOUT, () => {
  const resultOf = <T>(steps: Generator<void, T, void>): T => {
    for (let next = steps.next(); ; next = steps.next()) if (next.done) return next.value
  }
  for (const one of MESSAGES) {
    const { message, version } = one
    for (const content of fc.sample(contentOf(one), 4)) {
      const writer = new WireWriter()
      resultOf(message.writeInSteps(writer, content, version))
      const bytes = Buffer.concat(writer.take())
      assert.deepEqual(bytes, encode(one, content), labelOf(one))
      const read = resultOf(message.readInSteps(new WireReader(bytes), version))
      assert.deepEqual(read, content, labelOf(one))
    }
  }
})

test('a message that is cut short is refused', TIMEOUT, () => {
  for (const message of MESSAGES) {
    const [content] = fc.sample(contentOf(message, {}, true), 1)
    const bytes = encode(message, content)
    for (let length = 0; length < bytes.length; length++) {
      const cut = bytes.subarray(0, length)
      assert.throws(() => decode(message, cut), ProtocolError, `${labelOf(message)} at ${length}`)
    }
  }
})

test('changed bytes give another message or a ProtocolError', TIMEOUT, () => {
  const change = fc.tuple(fc.double({ min: 0, max: 1, maxExcluded: true }), fc.nat(255))
  for (const one of MESSAGES.filter(({ kind }) => kind === 'request')) {
    const survives = fc.property(contentOf(one), fc.array(change), (content, changes) => {
      const bytes = encode(one, content)
      for (const [place, byte] of changes) bytes[Math.floor(place * bytes.length)] = byte
      try {
        one.message.read(new WireReader(bytes), one.version)
      } catch (error) {
        assert.ok(error instanceof ProtocolError, `${labelOf(one)}: ${error}`)
      }
    })
    fc.assert(survives, { numRuns: 50 })
  }
})

test('tagged fields that are unknown are skipped', () => {
  const heartbeat = { groupId: 'g', generationId: 1, memberId: 'm', groupInstanceId: null }
  // Two tags: 7 with two bytes, 300 with none.
  assert.deepEqual(read('Heartbeat', 4, '0267 00000001 026d 00 02 0702aabb ac0200'), heartbeat)
  refuses('Heartbeat', 4, '0267 00000001 026d 00 01 0703aabb', /beyond the end/)
})

test('a tagged field must not be longer than it says', () => {
  // Wait, least and most bytes, isolation; session; no topics, nothing forgotten, no rack.
  const fields = '00000000 00000000 00000000 00 00000000 00000000 01 01 01'
  assert.deepEqual(Object(read('Fetch', 12, `00000000 ${fields} 01 0002 0261`)).clusterId, 'a')
  refuses('Fetch', 12, `00000000 ${fields} 01 0001 036161`, /clusterId is longer than it says/)
})

test('false lengths are refused', () => {
  refuses('DescribeGroups', 0, 'ffffffff', /array is null and must not be/)
  refuses('DescribeGroups', 0, 'fffffffe', /length is -2/)
  refuses('DescribeGroups', 0, '7fffffff', /an array of 2147483647 elements is too long/)
  refuses('DescribeGroups', 5, 'ffffffff0f', /an array of 4294967294 elements is too long/)
  refuses('DescribeGroups', 5, 'ffffffffff01', /more than five bytes/)
  refuses('DescribeGroups', 0, '00000001 ffff', /string is null and must not be/)
  refuses('DescribeGroups', 0, '00000001 0002 61', /a field of 2 bytes goes beyond the end/)
})

test('a small request cannot fill the memory with empty elements', () => {
  const request = messageOf('DescribeGroups', 5, 'request')
  const groups = (count: number): Buffer =>
    encode(request, { groups: Array(count).fill(''), includeAuthorizedOperations: false })
  assert.equal(Object(decode(request, groups(1_000_000))).groups.length, 1_000_000)
  const tooMany = groups(1_000_001)
  assert.throws(() => decode(request, tooMany), /an array of 1000001 elements is too long/)
})
