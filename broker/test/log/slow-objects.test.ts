/**
 * Goal: an object that the bucket does not serve stops no other partition of a broker's Fetch.
 * Method: the bucket holds its GETs, so a fetch that waited for them would hang.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { RECORD_GETS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import { PATIENCE_MS } from '../../src/log/read/piece.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { append, fetchAll, type Limits, offsetsOf, SIZE } from './fetches.ts'
import { newBroker, openStorage, TOPIC_ID, withCalls } from './storage.ts'

const TIMEOUT = { timeout: 120_000 }
const BRIEFLY = { maxWaitMs: 1 }

test(
  'a GET that hangs takes neither the time nor the budget of other partitions',
  TIMEOUT,
  async () => {
    await using storage = await openStorage()
    const writing = storage.newLogs()
    for (const partition of [0, 1]) await append(writing, partition, 1)
    const logs = storage.newLogs({ readCacheBytesMax: 0 })
    const broker = newBroker(storage.store, logs, 2)
    const fetch = async (offset: number, limits: Limits): Promise<number[][]> => {
      const wanted = [0, offset].map((offset, partition) => ({ partition, offset }))
      return (await fetchAll(broker, wanted, limits)).map(offsetsOf)
    }
    using held = storage.bucket.hold({ ...RECORD_GETS, times: 1 })
    assert.deepEqual(await fetch(0, { maxBytes: SIZE }), [[], [0]])
    assert.deepEqual(await fetch(1, BRIEFLY), [[], []])
    const waiting = fetch(1, {})
    await append(logs, 1, 1)
    assert.deepEqual(await waiting, [[], [1]])
    const gets = storage.bucket.count(RECORD_GETS)
    const joining = fetch(2, {})
    held.end()
    assert.deepEqual([await joining, storage.bucket.count(RECORD_GETS)], [[[0], []], gets])
  },
)

test('GETs that end between two fetches are not lost, even without a cache', TIMEOUT, async () => {
  await using storage = await openStorage()
  const { bucket, store } = storage
  const writing = storage.newLogs()
  const wanted = [0, 1, 2].map(partition => ({ partition, offset: 0 }))
  for (const { partition } of wanted) await append(writing, partition, 1)
  let ended = 0
  const objects = withCalls(store.objects, {
    get: (...call) => store.objects.get(...call).finally(() => ended++),
  })
  const broker = newBroker(store, storage.newLogs({ readCacheBytesMax: 0 }, { objects }), 3)
  using held = bucket.hold(RECORD_GETS)
  assert.deepEqual((await fetchAll(broker, wanted, BRIEFLY)).map(offsetsOf), [[], [], []])
  held.end()
  await until(() => ended === 3)
  assert.deepEqual((await fetchAll(broker, wanted, BRIEFLY)).map(offsetsOf), [[0], [0], [0]])
  assert.equal(ended, 3)
})

test('a fetch reports a GET that fails late, and does not repeat it', TIMEOUT, async () => {
  await using storage = await openStorage()
  await append(storage.newLogs(), 0, 1)
  let gets = 0
  const get = async (): Promise<never> => {
    gets++
    await sleep(1.5 * PATIENCE_MS)
    throw new Error('503')
  }
  const logs = storage.newLogs({}, { objects: withCalls(storage.store.objects, { get }) })
  const [answer] = await fetchAll(newBroker(storage.store, logs, 1), [{ partition: 0, offset: 0 }])
  assert.deepEqual([answer.errorCode, gets], [ERROR.KAFKA_STORAGE_ERROR, 1])
})

test('a GET that hangs behind a hole does not hold up the response', TIMEOUT, async () => {
  await using storage = await openStorage()
  const { bucket, store } = storage
  const topicPartition = { topicId: TOPIC_ID, partition: 0 }
  const hole = { baseOffset: 0, lastOffset: 4, maxTimestamp: 0, position: 0, sizeBytes: 0 }
  const object = { objectId: await store.newObjectId(topicPartition), footerPosition: 0 }
  await store.addObjects({
    objects: [{ ...object, sizeBytes: 0, extents: [{ topicPartition, ...hole }] }],
    terms: [{ topicPartition, terms: [{ term: 0, startOffset: 0 }] }],
  })
  await append(storage.newLogs(), 0, 1)
  const broker = newBroker(store, storage.newLogs(), 1)
  const wanted = [{ partition: 0, offset: 0 }]
  using held = bucket.hold(RECORD_GETS)
  assert.deepEqual((await fetchAll(broker, wanted, BRIEFLY)).map(offsetsOf), [[]])
  held.end()
  assert.deepEqual((await fetchAll(broker, wanted)).map(offsetsOf), [[5]])
  assert.equal(bucket.count(RECORD_GETS), 1)
})
