/**
 * Goal: each byte of a backlog of large batches is read once, checked once, and not copied. Only
 * the first fetches wait for a check, and damage is noticed all the same.
 * Method: a consumer that takes one batch at a time, and lets the broker finish between fetches.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Metastore } from 'waymark'
import { RECORD_GETS } from '../../../test/support/test-bucket.ts'
import { release } from '../../src/memory/buffer-pool.ts'
import { sharesOf } from '../../src/memory/shares.ts'
import { clientMemoryOf } from '../../src/network/client-memory.ts'
import { RequestRoom } from '../../src/network/request-room.ts'
import { APIS } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { fetch } from '../../src/requests/fetch.ts'
import { newBatch } from '../batches.ts'
import { newBuffers } from '../support/buffers.ts'
import { MIB, requestOf } from './fetches.ts'
import { newBroker, newClient, openStorage, type Storage, TOPIC_ID, withCalls } from './storage.ts'

const [EXTENTS, BATCHES_AN_EXTENT] = [6, 3]
const BATCHES = EXTENTS * BATCHES_AN_EXTENT
const value = Buffer.alloc(MIB / 8, 'waymark')
const BATCH_BYTES = newBatch({ value }).bytes.length

async function backlogOf({ store, newLogs }: Storage) {
  const log = await newLogs().open(TOPIC_ID, 0)
  for (let i = 0; i < EXTENTS; i++) {
    const batches = Array.from({ length: BATCHES_AN_EXTENT }, () => newBatch({ value }))
    await Promise.all(batches.map(batch => log.append(batch)))
  }
  const gets: Promise<Uint8Array>[] = []
  const get: Metastore['objects']['get'] = (...call) =>
    gets[gets.push(store.objects.get(...call)) - 1]
  const logs = newLogs({}, { objects: withCalls(store.objects, { get }) })
  const broker = newBroker(store, logs, 1)
  const memory = clientMemoryOf(1024 * MIB, sharesOf(1024 * MIB), newBuffers())
  const counts = { copiedBytes: 0, checkedInFetches: 0 }
  /** @returns the error code */
  const consume = async (offset: number): Promise<number | undefined> => {
    const room = new RequestRoom(memory, APIS.Fetch.request.api, 0)
    const request = requestOf([{ partition: 0, offset, bytes: 1 }], { maxWaitMs: 1_000_000 })
    const before = logs.extents.checkedBytes
    const answer = await fetch.handle(broker, request, { ...newClient(11), room })
    counts.checkedInFetches += logs.extents.checkedBytes - before
    const pieces = await Promise.all(gets)
    const { errorCode, records = [] } = answer?.responses[0].partitions[0] ?? {}
    for (const bytes of records) {
      assert.equal(bytes.length, BATCH_BYTES)
      assert.ok(Buffer.from(bytes).includes(value))
      if (pieces.every(({ buffer }) => buffer !== bytes.buffer)) counts.copiedBytes += bytes.length
      release(bytes)
    }
    room.onRead()
    for (let i = 0; i < 3; i++) await nextTurn()
    await Promise.all(gets)
    return errorCode
  }
  return { gets, counts, consume, reader: logs.extents }
}

test('each byte is read once, checked once between fetches, and never copied', async () => {
  await using storage = await openStorage()
  const { gets, counts, consume, reader } = await backlogOf(storage)
  for (let offset = 0; offset < BATCHES; offset++) assert.equal(await consume(offset), ERROR.NONE)
  const pieces = await Promise.all(gets)
  const extentBytes = BATCHES_AN_EXTENT * BATCH_BYTES
  assert.deepEqual(
    pieces.map(({ length }) => length),
    new Array(EXTENTS).fill(extentBytes),
  )
  assert.equal(reader.checkedBytes, EXTENTS * extentBytes)
  // Reading ahead begins slowly, so the last batch of the second extent is checked late.
  assert.deepEqual(counts, { copiedBytes: 0, checkedInFetches: extentBytes + BATCH_BYTES })
  // Behind the 16 bytes that malloc() takes, a piece begins at a cache line, as its file does.
  assert.deepEqual(new Set(pieces.map(({ byteOffset }) => byteOffset)), new Set([48]))
})

const DAMAGE = [
  ['the records of its first batch', 0, BATCH_BYTES - 9],
  ['the records of its last batch', 2, BATCH_BYTES - 9],
  ['a length', 1, 10],
  ['an offset, which no checksum covers', 1, 6],
] as const
for (const [what, batch, at] of DAMAGE) {
  test(`an extent that was checked ahead is served only up to damage in ${what}`, async () => {
    await using storage = await openStorage()
    const { consume } = await backlogOf(storage)
    const first = 2 * BATCHES_AN_EXTENT
    storage.bucket.damage(RECORD_GETS, bytes => {
      if (bytes[7] === first) bytes[batch * BATCH_BYTES + at] ^= 1
    })
    const damaged = first + batch
    for (let offset = 0; offset < damaged; offset++) assert.equal(await consume(offset), ERROR.NONE)
    assert.equal(await consume(damaged), ERROR.KAFKA_STORAGE_ERROR)
  })
}
