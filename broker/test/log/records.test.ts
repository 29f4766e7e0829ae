/**
 * Goal: a record is found by its time, whatever codec its producer uses; and a batch that cannot be
 * searched is never skipped.
 * Method: the same four records as different clients compress them. The bytes of zstd and lz4 come
 * from their own programs.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import lz4 from 'lz4js'
import snappy from 'snappyjs'
import { findRecord } from '../../src/log/read/records.ts'
import type { RecordBatch } from '../../src/protocol/record-batch.ts'
import { type NewBatch, newBatch } from '../batches.ts'
import { framedSnappy } from '../compressors.ts'
import { IN_PLACE } from '../support/long-work.ts'

const TIMESTAMPS = [1000, 3000, 2000, 4000]
const VALUE = Buffer.alloc(40, 'a')

const ZSTD =
  '28b52ffd24bf050100985c000000015061005e00a01f02d00f04f02e060400007308cce15466510223b43f30cc'
const ZSTD_STREAM =
  '28b52ffd0458050100985c000000015061005e00a01f02d00f04f02e060400007308cce15466510223b43f30cc'
const LZ4 =
  '04224d186440a7290000007f5c0000000150610100146f005e00a01f0230001a3fd00f0430001a3ff02e0630' +
  '001350616161610000000000233a44c4'

const CODECS: Record<string, NewBatch['codec']> = {
  none: [0, records => records],
  gzip: [1, gzipSync],
  snappy: [2, snappy.compress],
  'snappy of Java': [2, framedSnappy],
  lz4: [3, () => Buffer.from(LZ4, 'hex')],
  'lz4 of lz4js': [3, lz4.compress],
  zstd: [4, () => Buffer.from(ZSTD, 'hex')],
  'zstd without a size': [4, () => Buffer.from(ZSTD_STREAM, 'hex')],
}

function batchAt(baseOffset: number, batch: NewBatch): RecordBatch {
  const made = newBatch(batch)
  made.assign(baseOffset, 1)
  return made
}

for (const [name, codec] of Object.entries(CODECS)) {
  test(`finds a record by its time: ${name}`, async () => {
    const batch = batchAt(100, { timestamps: TIMESTAMPS, value: VALUE, ...(codec && { codec }) })
    const find = (time: number, minOffset = 0): unknown =>
      findRecord(IN_PLACE, batch, time, minOffset)
    assert.deepEqual(await find(0), { offset: 100, timestamp: 1000 })
    assert.deepEqual(await find(1001), { offset: 101, timestamp: 3000 })
    assert.deepEqual(await find(1001, 102), { offset: 102, timestamp: 2000 })
    assert.deepEqual(await find(3001), { offset: 103, timestamp: 4000 })
    assert.equal(await find(4001), undefined)
  })
}

test('a batch that cannot be searched is found by its first record', async () => {
  const damaged = Buffer.from('no compressed data')
  const large = gzipSync(Buffer.alloc(101 * 1024 * 1024), { level: 1 })
  const codecs = [1, 2, 3, 4].map(codec => [codec, () => damaged] as const)
  for (const codec of [...codecs, [1, () => large] as const]) {
    const batch = batchAt(100, { timestamps: TIMESTAMPS, codec })
    const first = { offset: 101, timestamp: 1000 }
    assert.deepEqual(await findRecord(IN_PLACE, batch, 3001, 101), first, `codec ${codec[0]}`)
  }
})

test('with LogAppendTime all records have the time of the batch', async () => {
  const batch = batchAt(100, { timestamps: TIMESTAMPS })
  batch.setAppendTime(5000)
  assert.deepEqual(await findRecord(IN_PLACE, batch, 4500, 102), { offset: 102, timestamp: 5000 })
  assert.equal(await findRecord(IN_PLACE, batch, 5001, 0), undefined)
})
