/**
 * Goal: each batch of an idempotent producer is in the log once, and in the order of its sequences,
 * also when it is sent again to a broker that has just started.
 * Method: every case that checkSequence() knows, through logs over a metastore in memory.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Metastore, MetastoreError, type Partition } from 'waymark'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import type { Logs } from '../../src/log/logs.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import type { RecordBatch } from '../../src/protocol/record-batch.ts'
import { newBatch } from '../batches.ts'
import { openStorage, TOPIC_ID, withCalls } from './storage.ts'

const OUT_OF_ORDER = { code: ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER }
const OLD_EPOCH = { code: ERROR.INVALID_PRODUCER_EPOCH }

/** Two records that begin at this sequence. */
function pair(baseSequence: number, producerEpoch = 0, producerId = 5): RecordBatch {
  return newBatch({ timestamps: [1, 2], baseSequence, producerEpoch, producerId })
}

async function send(logs: Logs, batch: RecordBatch): Promise<number | { code: number }> {
  const log = await logs.open(TOPIC_ID, 0)
  return await log.append(batch).catch(({ code }) => ({ code }))
}

test('a batch that is sent again gets the offset of the first one', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const inFlight = [pair(0), pair(2), pair(0), pair(2), pair(4)].map(batch => send(logs, batch))
  assert.deepEqual(await Promise.all(inFlight), [0, 2, 0, 2, 4])
  assert.equal(await send(logs, pair(4)), 4, 'after the commit')
  assert.equal((await logs.open(TOPIC_ID, 0)).end, 6)
})

test('gaps, and batches older than the last five, are refused', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  for (let i = 0; i < 6; i++) assert.equal(await send(logs, pair(2 * i)), 2 * i)
  assert.deepEqual(await send(logs, pair(0)), OUT_OF_ORDER)
  assert.equal(await send(logs, pair(2)), 2)
  assert.deepEqual(await send(logs, pair(14)), OUT_OF_ORDER)
  assert.equal(await send(logs, pair(12)), 12)
})

test('a producer of which nothing is known may begin anywhere', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  assert.equal(await send(logs, pair(100)), 0)
  assert.equal(await send(logs, pair(102)), 2)
  assert.deepEqual(await send(logs, pair(0)), OUT_OF_ORDER)
})

test('after 2^31 - 1 comes 0', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const last = 2 ** 31 - 1
  assert.equal(await send(logs, pair(last)), 0)
  assert.equal(await send(logs, pair(1)), 2)
  assert.equal(await send(logs, pair(last)), 0)
})

test('a new epoch begins at 0, and ends the one before', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  assert.equal(await send(logs, pair(0)), 0)
  assert.deepEqual(await send(logs, pair(2, 1)), OUT_OF_ORDER)
  assert.equal(await send(logs, pair(2)), 2, 'the refused one has changed nothing')
  assert.equal(await send(logs, pair(0, 1)), 4)
  assert.deepEqual(await send(logs, pair(4)), OLD_EPOCH)
  assert.equal(await send(logs, pair(2, 1)), 6)
})

test('a broker that has just started knows the producers', async () => {
  await using storage = await openStorage()
  const before = storage.newLogs()
  for (let i = 0; i < 6; i++) await send(before, pair(2 * i, 1))
  await storage.store.flush()
  const logs = storage.newLogs()
  const outcomes = [pair(10, 1), pair(0, 1), pair(0, 0), pair(14, 1), pair(12, 1), pair(14, 1)]
  const expected = [10, OUT_OF_ORDER, OLD_EPOCH, OUT_OF_ORDER, 12, 14]
  assert.deepEqual(await Promise.all(outcomes.map(batch => send(logs, batch))), expected)
  assert.deepEqual(await send(logs, pair(2, 1)), OUT_OF_ORDER)
})

test('batches wait for the row of a producer, in their order', async () => {
  await using storage = await openStorage()
  await send(storage.newLogs(), pair(0))
  const { store } = storage
  const partition: Metastore['partition'] = (...which) => {
    const handle = store.partition(...which)
    const records: Partition['records'] = kind => {
      const rows = handle.records(kind)
      const getSync = (): never => {
        throw new MetastoreError('UNAVAILABLE', 'only the bucket has the row')
      }
      return withCalls(rows, { getSync })
    }
    return withCalls(handle, { records })
  }
  const log = await storage.newLogs({}, { partition }).open(TOPIC_ID, 0)
  const sent = [pair(2), pair(4), pair(0, 0, 6), pair(6), pair(2, 0, 6), newBatch()]
  assert.deepEqual(await Promise.all(sent.map(batch => log.append(batch))), [2, 4, 6, 8, 10, 12])
})

test('after a refusal, later batches do not overtake those that must come again', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs({ objectBytesMax: 1 })
  storage.bucket.fail({ ...RECORD_PUTS, times: 1 })
  const refused = await Promise.all([pair(0), pair(2)].map(batch => send(logs, batch)))
  const failure = { code: ERROR.REQUEST_TIMED_OUT }
  assert.deepEqual(refused, [failure, failure])
  const outcomes = [pair(4), pair(0), pair(2), pair(4)].map(batch => send(logs, batch))
  assert.deepEqual(await Promise.all(outcomes), [OUT_OF_ORDER, 0, 2, 4])
})

test('idle producers are forgotten, and known again by their rows', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const ids = Array.from({ length: 1500 }, (_, i) => i + 10)
  const offsets = await Promise.all(ids.map(id => send(logs, pair(0, 0, id))))
  const again = await Promise.all(ids.map(id => send(logs, pair(0, 0, id))))
  assert.deepEqual(again, offsets)
})
