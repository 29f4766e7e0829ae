/** Goal: the rows, the request and the response of append() have their golden bytes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as rows from '../../src/codec/append-rows.ts'
import { ByteReader, ByteWriter, toHex, viewOf } from '../../src/codec/bytes.ts'
import { encodeAppend } from '../../src/main/api/append-request.ts'
import { Router } from '../../src/main/api/router.ts'
import { countByType } from '../../src/main/cli/offline/inspect.ts'
import { ExtentsPlace } from '../../src/shared/memtable/extents-place.ts'
import { putRead, putResult } from '../../src/shared/reads/index.ts'

const ID_HEX = '00112233445566778899aabbccddeeff'
const ID = '00112233-4455-6677-8899-aabbccddeeff'
const TP_HEX = `${ID_HEX}00000002`
const bytesOf = (hex: string): Uint8Array =>
  Uint8Array.from(Buffer.from(hex.replaceAll(' ', ''), 'hex'))
const expectHex = (bytes: Uint8Array, hex: string): void =>
  assert.equal(toHex(bytes), hex.replaceAll(' ', ''))

const PRODUCER = {
  expiresAt: 300,
  epoch: 1,
  nextSequence: 5,
  batches: [
    { recordCount: 2, baseOffset: 0 },
    { recordCount: 3, baseOffset: 128 },
  ],
}
const PRODUCER_HEX = '02 ac02 01 05 02 0200 038001'
const RESULT = { expiresAt: 300, contentHash: [1, 0xfffffffe] as const, answer: bytesOf('000702') }
const RESULT_HEX = '02 ac02 01000000 feffffff 03 000702'

test('keys and values have their golden bytes', () => {
  const producerKey = rows.producerKey(viewOf(bytesOf(`ee${TP_HEX}`)), 1, 2 ** 32 + 7)
  expectHex(producerKey, `10 ${TP_HEX} 01 50 0000000100000007`)
  const resultKey = rows.appendResultKey(bytesOf(ID_HEX))
  expectHex(resultKey, `10 ${'ff'.repeat(20)} 01 52 ${ID_HEX}`)
  expectHex(rows.writeProducer(new ByteWriter(), PRODUCER).view(), PRODUCER_HEX)
  expectHex(rows.writeAppendResult(new ByteWriter(), RESULT).view(), RESULT_HEX)
  assert.deepEqual(rows.decodeProducer(producerKey, bytesOf(PRODUCER_HEX)), PRODUCER)
  assert.deepEqual(rows.decodeAppendResult(resultKey, bytesOf(RESULT_HEX)), RESULT)

  const others = [`10 ${TP_HEX} 01 70`, `10 ${TP_HEX} 02 5050`, `01 ${TP_HEX} 0150000000000000`]
  const types = [producerKey, resultKey, ...others.map(bytesOf)].map(rows.appendRowType)
  assert.deepEqual(types, ['producer', 'appendResult', undefined, undefined, undefined])
})

test('a damaged value is CORRUPTION, and a newer one never expires', () => {
  const key = Uint8Array.of(1)
  for (const [decode, hex] of [
    [rows.decodeProducer, PRODUCER_HEX],
    [rows.decodeAppendResult, RESULT_HEX],
  ] as const) {
    const value = bytesOf(hex)
    for (const bad of [
      bytesOf(`${hex}00`),
      ...[...value.keys()].map(end => value.subarray(0, end)),
    ]) {
      assert.throws(() => decode(key, bad), { code: 'CORRUPTION', message: / row 01: / })
    }
    const expiredAt = (now: number): boolean => rows.hasExpired(viewOf(value), 0, value.length, now)
    assert.deepEqual([expiredAt(299), expiredAt(300)], [false, true])
    value[0] = 3
    assert.throws(() => decode(key, value), { code: 'NEWER_FORMAT' })
    assert.equal(expiredAt(300), false)
  }
})

test('the write and its response have their golden bytes', () => {
  const batch = { recordCount: 3, sizeBytes: 10, maxTimestamp: 200 }
  const [two, three] = [2, 3].map(partition => ({ topicId: ID, partition }))
  const batches = [
    { ...batch, topicPartition: two, position: 0 },
    { ...batch, topicPartition: three, position: 10 },
    { ...batch, topicPartition: two, position: 20, producer: { id: 7, epoch: 0, sequence: 9 } },
  ]
  const request = { objectId: ID, sizeBytes: 40, footerPosition: 30, batches }
  const encoded = encodeAppend(new Router(1), request, { producerTtlMs: 5, resultTtlMs: 6 })
  assert.ok(!(encoded instanceof Map))
  const { bytes, read } = encoded
  const ofTwo = `${TP_HEX} 02 03c801000a000000 03c801140a010709`
  expectHex(bytes, `00 0d 05 06 ${ID_HEX} 1e 28 02 ${ofTwo} ${ID_HEX}00000003 01 03c8010a0a000000`)
  const statusesOf = (hex: string) =>
    read(new ByteReader(bytesOf(hex), 'answer'))
      .map(Object.values)
      .join(' ')
  assert.equal(statusesOf('0005 0107 02'), 'appended,5 fenced duplicate,7')
  assert.equal(statusesOf('03 04 05'), 'out-of-order topic-removed unknown-producer')
})

test('the read of planFetch and its result have their golden bytes', () => {
  const out = new ByteWriter()
  const call = { maxBytes: 300, extentsMax: 4 }
  putRead(out, 'planFetch', [
    { place: new ExtentsPlace(bytesOf(TP_HEX)), offset: 5, maxBytes: 6, call },
  ])
  expectHex(out.view(), `17 ac02 04 01 ${TP_HEX} 05 06`)
  const range = { baseOffset: 3, lastOffset: 4, maxTimestamp: 5, position: 6, sizeBytes: 7 }
  const extent = { ...range, objectId: ID, footerPosition: 8, objectSizeBytes: 9 }
  putResult(out.reset(), 'planFetch', {
    sequence: 10,
    plans: [{ startOffset: 1, nextOffset: 2, extents: [extent] }],
  })
  expectHex(out.view(), `0a 01 00 01 02 01 0304050607 ${ID_HEX} 08 09`)
})

test('inspect counts producers and results apart from records', async () => {
  const stored = [
    { key: rows.producerKey(viewOf(bytesOf(TP_HEX)), 0, 7), value: bytesOf(PRODUCER_HEX) },
    { key: rows.appendResultKey(bytesOf(ID_HEX)), value: null },
  ]
  assert.deepEqual(await countByType(stored.map(row => ({ ...row, sequence: 1 })).values()), [
    { rowType: 'producer', rows: 1, deletes: 0 },
    { rowType: 'appendResult', rows: 1, deletes: 1 },
  ])
})
