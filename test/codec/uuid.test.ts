/**
 * Goal: only canonical lower-case UUIDs are taken, and their 16 bytes give the same text back. Ids
 * of callers may have some other forms.
 * Method: one literal, a property over all bytes, and one bad character at every place.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import fc from 'fast-check'
import { toHex } from '../../src/codec/bytes.ts'
import {
  formatUuid,
  idBytes,
  isUuid,
  orderedIds,
  parseUuid,
  stampVersion4,
  UUID_BYTES,
  uuidBytes,
} from '../../src/codec/uuid.ts'
import { noise } from '../support/random.ts'

const TEXT = '00112233-4455-6677-8899-aabbccddeeff'
const BYTES = '00112233445566778899aabbccddeeff'

test('a UUID is its hexadecimal digits, in their order', () => {
  assert.equal(toHex(uuidBytes(TEXT)), BYTES)
  assert.equal(formatUuid(uuidBytes(TEXT)), TEXT)
})

test('all 16 bytes come back, at any place in an array', () => {
  const uuid = fc.uint8Array({ minLength: UUID_BYTES, maxLength: UUID_BYTES })
  fc.assert(
    fc.property(uuid, fc.nat(9), (bytes, at) => {
      const around = new Uint8Array(at + UUID_BYTES + 1).fill(0x77)
      const text = formatUuid(bytes)
      assert.ok(isUuid(text))
      assert.ok(parseUuid(text, around, at))
      assert.deepEqual(around.subarray(at, at + UUID_BYTES), bytes)
      assert.equal(formatUuid(around, at), text)
      assert.equal(around[at + UUID_BYTES], 0x77)
    }),
  )
})

test('one wrong character anywhere makes it no UUID', () => {
  for (let i = 0; i < TEXT.length; i++) {
    for (const wrong of ['g', 'A', ' ', '/', ':', '`', '\u0130', '\u{ff10}', '_']) {
      const text = TEXT.slice(0, i) + wrong + TEXT.slice(i + 1)
      assert.equal(isUuid(text), false, text)
    }
    const swapped = TEXT[i] === '-' ? '0' : '-'
    assert.equal(isUuid(TEXT.slice(0, i) + swapped + TEXT.slice(i + 1)), false)
  }
})

test('other lengths, forms and types are no UUIDs', () => {
  const others = ['', TEXT.slice(1), `${TEXT}0`, BYTES, `{${TEXT}}`, TEXT.toUpperCase()]
  for (const other of [...others, undefined, null, 36, {}]) assert.equal(isUuid(other), false)
  assert.throws(() => uuidBytes('no'), TypeError)
})

test("callers' ids are UUIDs in any case, Kafka's base64url, or 16 bytes", () => {
  const bytes = uuidBytes(TEXT)
  for (const id of [TEXT, TEXT.toUpperCase(), 'ABEiM0RVZneImaq7zN3u_w', Buffer.from(bytes)]) {
    assert.deepEqual(idBytes(id), bytes)
  }
  const copy = idBytes(bytes)
  assert.notEqual(copy, bytes, 'the caller may change its own')
  const others = [BYTES, `{${TEXT}}`, `${TEXT} `, 'ABEiM0RVZneImaq7zN3u_w==', '', null, 16]
  // Two bits too many, another alphabet, a character too few.
  const texts = ['ABEiM0RVZneImaq7zN3u_x', 'ABEiM0RVZneImaq7zN3u/w', 'ABEiM0RVZneImaq7zN3u_']
  for (const id of [...others, ...texts, bytes.subarray(1), [...bytes]]) {
    assert.equal(idBytes(id), undefined, String(id))
  }
})

test('a stamped UUID is of version 4 and keeps its 122 random bits', () => {
  const bytes = new Uint8Array(UUID_BYTES + 1).fill(0xff)
  stampVersion4(bytes, 1)
  assert.equal(toHex(bytes), 'ffffffffffffff4fffbfffffffffffffff')
  const zeros = new Uint8Array(UUID_BYTES)
  stampVersion4(zeros)
  assert.equal(formatUuid(zeros), '00000000-0000-4000-8000-000000000000')
})

test('ordered ids are of version 7 and grow, also when the clock stands still or goes back', () => {
  let time = 1_700_000_000_000
  const next = orderedIds(
    () => time,
    bytes => bytes.fill(0xff),
  )
  const id = new Uint8Array(UUID_BYTES)
  next(id)
  assert.equal(formatUuid(id), '018bcfe5-6800-7000-a228-0741a03198dc')
  let before = formatUuid(id)
  for (let i = 0; i < 10_000; i++) {
    if (i === 5000) time -= 1000
    if (i === 9000) time += 5000
    next(id)
    const after = formatUuid(id)
    assert.ok(after > before, `${after} after ${before}`)
    before = after
  }
})

/** The first ids of a worker whose clock stands still. */
function idsOf(random: Uint8Array, count: number): string[] {
  const next = orderedIds(
    () => 1_700_000_000_000,
    bytes => bytes.set(random),
  )
  const id = new Uint8Array(UUID_BYTES)
  return Array.from({ length: count }, () => {
    next(id)
    return formatUuid(id)
  })
}

test('workers with the same clock share no id if any of their 62 random bits differs', () => {
  const drawn = noise(UUID_BYTES, 1)
  const others = Array.from({ length: 62 }, (_, bit) => {
    const at = 15 - (bit >> 3)
    return drawn.with(at, drawn[at] ^ (1 << (bit & 7)))
  })
  const ids = [drawn, ...others].flatMap(random => idsOf(random, 100))
  assert.equal(new Set(ids).size, 6300)
  for (const id of ids) assert.match(id, /^.{14}7.{4}[89ab]/)
})

test("each of the last 15 digits of a worker's ids spreads evenly", () => {
  const ends = idsOf(noise(UUID_BYTES, 2), 8000).map(id => id.replaceAll('-', '').slice(-15))
  assert.equal(new Set(ends).size, ends.length)
  for (let digit = 0; digit < 15; digit++) {
    const counts = new Array<number>(16).fill(0)
    for (const end of ends) counts[Number.parseInt(end[digit], 16)]++
    assert.ok(
      counts.every(count => count > 400 && count < 600),
      `digit ${digit}: ${counts}`,
    )
  }
})
