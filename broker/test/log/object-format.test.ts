/**
 * Goal: later versions read the objects of this one, and damaged ones are recognised.
 * Method: the bytes of a footer, as they were when the format was made.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeFooter, encodeFooter } from '../../src/log/upload/object-format.ts'

const EXTENTS = [
  {
    topicPartition: { topicId: '01234567-89ab-4cde-8f01-23456789abcd', partition: 3 },
    ...{ baseOffset: 2 ** 40, lastOffset: 2 ** 40 + 9, maxTimestamp: 1_700_000_000_123 },
    ...{ position: 0, sizeBytes: 100 },
  },
  {
    topicPartition: { topicId: 'ffffffff-ffff-4fff-bfff-ffffffffffff', partition: 2 ** 31 - 1 },
    ...{ baseOffset: 0, lastOffset: 0, maxTimestamp: 0, position: 100, sizeBytes: 61 },
  },
]

/** By field: topic id, partition, base and last offset, timestamp, position, size. */
const GOLDEN = [
  ...['0123456789ab4cde8f0123456789abcd', '00000003', '0000010000000000', '0000010000000009'],
  ...['0000018bcfe5687b', '0000000000000000', '0000000000000064'],
  ...['ffffffffffff4fffbfffffffffffffff', '7fffffff', '0000000000000000', '0000000000000000'],
  ...['0000000000000000', '0000000000000064', '000000000000003d'],
  // XXH64, number of extents, magic with the version
  ...['049c31f968b9793f', '00000002', '574d4b01'],
].join('')

test('the footer has these bytes', () => {
  assert.equal(encodeFooter(EXTENTS).toString('hex'), GOLDEN)
})

test('the extents come back, also from the end of an object', () => {
  const object = Buffer.concat([Buffer.alloc(161, 7), Buffer.from(GOLDEN, 'hex')])
  assert.deepEqual(decodeFooter(object), EXTENTS)
})

test('a damaged or missing footer is CORRUPTION', () => {
  const footer = Buffer.from(GOLDEN, 'hex')
  const refusal = { code: 'CORRUPTION', message: /footer/ }
  for (let bit = 0; bit < 8 * footer.length; bit++) {
    const damaged = Buffer.from(footer)
    damaged[bit >> 3] ^= 1 << (bit & 7)
    assert.throws(() => decodeFooter(damaged), refusal, `bit ${bit}`)
  }
  for (const length of [0, 15, 16, 135]) {
    assert.throws(() => decodeFooter(footer.subarray(0, length)), refusal)
  }
})
