/**
 * Goal: later releases read the markers and rows of this one, and this one refuses theirs by name.
 * Method: golden bytes, and the same bytes with a greater version.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { markerBatch } from '../../src/log/producers/markers.ts'
import { decodeProducer, encodeProducer, rowsAfter } from '../../src/log/producers/producers.ts'
import { decodeAbort, OpenTransactions } from '../../src/log/producers/transaction-rows.ts'
import type { RecordBatch } from '../../src/protocol/record-batch.ts'
import { newBatch, withChecksum } from '../batches.ts'

const bytesOf = (...hex: string[]): Buffer => Buffer.from(hex.join('').replaceAll(' ', ''), 'hex')

function at(offset: number, batch: RecordBatch): RecordBatch {
  batch.assign(offset, 1)
  return batch
}

const batchOf = (producerId: number, baseSequence: number): RecordBatch =>
  newBatch({ producerId, producerEpoch: 2, baseSequence, isTransactional: true })
const ABORT = at(
  18,
  markerBatch({ producerId: 5, producerEpoch: 2, number: 7, isCommit: false }, 9),
)
const BATCHES = [at(16, batchOf(5, 3)), at(17, batchOf(6, 0)), ABORT, at(19, batchOf(5, 4))]

test('a marker has these bytes', () => {
  const golden = bytesOf(
    '0000000000000012 00000042 00000001 02 00000000 0030 00000000',
    '0000000000000009 0000000000000009 0000000000000005 0002 ffffffff 00000001',
    '20 00 00 00 08 0000 0000 0c 0000 00000007 00',
  )
  assert.deepEqual(ABORT.bytes, withChecksum(golden))
})

test('the row of a producer with transactions has these bytes', () => {
  const golden = bytesOf(
    '02 0002 01 00000004 00000004 0000000000000013 000000000000000a',
    '0000000000000013 00000004 00000007 0000000000000012 000000000000000a',
  )
  const [{ value }] = rowsAfter(BATCHES, () => decodeProducer(undefined), 10)
  assert.deepEqual(value, golden)
  assert.deepEqual(encodeProducer(decodeProducer(golden)), golden)
})

test('the rows of open and aborted transactions have these bytes', () => {
  const aborted = {
    key: Buffer.concat([Buffer.from('aborted/'), bytesOf('0000000000000012')]),
    value: bytesOf('01 0000000000000005 0000000000000010 0000000000000011'),
  }
  const open = bytesOf(
    '01 0000000000000012',
    '0000000000000006 0000000000000011 0000000000000005 0000000000000013',
  )
  assert.deepEqual(new OpenTransactions().rowsAfter(BATCHES), [
    { type: 'put', ...aborted },
    { type: 'put', key: 'open', value: open },
  ])
  const abort = { producerId: 5, firstOffset: 16, markerOffset: 18, stableOffset: 17 }
  assert.deepEqual(decodeAbort(aborted), abort)
  assert.deepEqual(new OpenTransactions(open).encode(), open)

  const newer = { code: 'NEWER_FORMAT', message: /version 2 is newer than 1/ }
  assert.throws(() => new OpenTransactions(open.fill(2, 0, 1)), newer)
  assert.throws(() => decodeAbort({ ...aborted, value: aborted.value.fill(2, 0, 1) }), newer)
})
