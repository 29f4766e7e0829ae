/**
 * Goal: the ancestors of a shard are never misread, and related shards are recognised.
 * Method: golden text, a round trip, wrong fields, and a small family of shards.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  decodeOrigin,
  encodeOrigin,
  type OriginFile,
  sharedHistory,
} from '../../../src/codec/bucket/origin-file.ts'
import { refusesFile, sealed } from '../refuses-file.ts'

const ID = '00112233-4455-6677-8899-aabbccddeeff'
const OTHER = '00112233-4455-6677-8899-aabbccddeef0'
const ORIGIN: OriginFile = { shard: ID, ancestors: [{ shard: OTHER, sequence: 7 }] }
const TEXT =
  `{"format":"waymark-origin","version":1,"shard":"${ID}",` +
  `"ancestors":[{"shard":"${OTHER}","sequence":7}],"checksum":"cdb0cd31f5c0b3b9"}\n`

test('an origin has its golden text, and nothing else is taken for one', () => {
  assert.equal(new TextDecoder().decode(encodeOrigin(ORIGIN)), TEXT)
  assert.deepEqual(decodeOrigin(new TextEncoder().encode(TEXT), 'f'), ORIGIN)
  const good = { format: 'waymark-origin', version: 1, ...ORIGIN }
  const bad = [
    { ...good, format: 'waymark-lease' },
    { ...good, version: 0 },
    { ...good, shard: 'x' },
    { ...good, ancestors: {} },
    { ...good, ancestors: [null] },
    { ...good, ancestors: [{ shard: 'x', sequence: 7 }] },
    { ...good, ancestors: [{ shard: OTHER, sequence: -7 }] },
    { ...good, ancestors: [{ shard: OTHER, sequence: 7.5 }] },
  ]
  for (const value of bad) refusesFile(decodeOrigin, sealed(value))
})

test('the fields of a load follow those that every release knows', () => {
  const origin = { ...ORIGIN, dumpedSequence: 9, isCompared: true }
  const text = new TextDecoder().decode(encodeOrigin(origin))
  const known = TEXT.slice(0, TEXT.indexOf('"checksum"'))
  assert.ok(text.startsWith(`${known}"dumpedSequence":9,"isCompared":true,"checksum"`), text)
  assert.deepEqual(decodeOrigin(encodeOrigin(origin), 'f'), origin)
})

test('relatives share the history up to where they parted', () => {
  const root = { shard: 'root', ancestors: [] }
  const child = { shard: 'child', ancestors: [{ shard: 'root', sequence: 10 }] }
  const second = { shard: 'second', ancestors: [{ shard: 'root', sequence: 4 }] }
  const grandchild = {
    shard: 'grandchild',
    ancestors: [
      { shard: 'child', sequence: 30 },
      { shard: 'root', sequence: 10 },
    ],
  }
  const stranger = { shard: 'stranger', ancestors: [{ shard: 'nobody', sequence: 9 }] }
  const shared: [OriginFile, OriginFile, number | undefined][] = [
    [root, child, 10],
    [root, grandchild, 10],
    [child, grandchild, 30],
    [child, second, 4],
    [second, grandchild, 4],
    [root, stranger, undefined],
    [grandchild, stranger, undefined],
  ]
  for (const [a, b, sequence] of shared) {
    assert.equal(sharedHistory(a, b), sequence, `${a.shard} ${b.shard}`)
    assert.equal(sharedHistory(b, a), sequence, `${b.shard} ${a.shard}`)
  }
})

test('the source of a restore has its golden text', () => {
  const origin = { ...ORIGIN, source: { clusterId: OTHER, isLatest: true } }
  const bytes = encodeOrigin(origin)
  const fields = `"sequence":7}],"source":{"clusterId":"${OTHER}","isLatest":true},"checksum"`
  assert.ok(new TextDecoder().decode(bytes).includes(fields))
  assert.deepEqual(decodeOrigin(bytes, 'f'), origin)
  const bad = { format: 'waymark-origin', version: 1, ...ORIGIN, source: { clusterId: OTHER } }
  refusesFile(decodeOrigin, sealed(bad))
})
