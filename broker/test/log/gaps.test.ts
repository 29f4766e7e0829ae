/**
 * Goal: consumers step over the gap that a restore leaves, from any offset before or within it.
 * Method: a log of a record, a gap, a record and two gaps, read over the wire.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { RECORD_GETS } from '../../../test/support/test-bucket.ts'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { appendGaps } from '../../src/restore/gaps.ts'
import { createTopic, deleteRecords, listOffset, TIME, type Topic } from '../model/calls.ts'
import { read } from '../replica/scene.ts'
import { WireClient } from '../support/wire-client.ts'
import { valuesOf } from '../testing/support.ts'
import { openStorage, type Storage } from './storage.ts'

const GAP = 2 ** 40
/** The offsets of the second record, and of the end. */
const [SECOND, END] = [1 + GAP, 2 + 3 * GAP]

let storage: Storage
let broker: Broker
let client: WireClient
let topic: Topic

/** A new broker has nothing in its caches. */
async function start(): Promise<void> {
  broker = await Broker.start({ metastore: storage.store, groupInitialDelayMs: 0 })
  client = await WireClient.connect(broker.address)
}

async function leaveGaps(count: number): Promise<void> {
  const { store } = storage
  await broker.close()
  const { term = 0 } = store.leaderOf(0) ?? {}
  for (let i = 0; i < count; i++) await appendGaps(store, [store.partition(topic.topicId, 0)], term)
  await start()
}

before(async () => {
  storage = await openStorage()
  await start()
  topic = await createTopic(client, 'holes', 1)
  await broker.produce('holes', [{ value: 'before', timestamp: 1000 }])
  await leaveGaps(1)
  await broker.produce('holes', [{ value: 'after', timestamp: 2000 }])
  await leaveGaps(2)
})
after(async () => {
  await broker.close()
  await storage[Symbol.asyncDispose]()
})

test('a fetch from within a gap gets its marker, and what follows', async () => {
  const markers = [END - GAP - 1, END - 1]
  assert.deepEqual(await read({ client }, topic, 0), [0, GAP, SECOND, ...markers])
  for (const offset of [1, 2 ** 32, GAP]) {
    assert.deepEqual(await read({ client }, topic, offset), [GAP, SECOND, ...markers])
  }
  assert.deepEqual(await read({ client }, topic, END - 5), [END - 1])
  assert.deepEqual(await read({ client }, topic, END), [])
})

test('a marker is no record, and is not found by its time', async () => {
  assert.deepEqual(await valuesOf(broker, 'holes'), ['before', 'after'])
  const offsetAt = async (time: number): Promise<number> =>
    (await listOffset(client, topic, 0, time)).offset
  const times = [0, 1001, 2001, TIME.GREATEST, TIME.LATEST]
  assert.deepEqual(await Promise.all(times.map(offsetAt)), [0, SECOND, -1, SECOND, END])
})

test('a marker at another offset is damage', async t => {
  await leaveGaps(0)
  t.after(() => storage.bucket.heal())
  storage.bucket.damage(RECORD_GETS, bytes => {
    bytes[7] ^= 1
  })
  assert.equal(await read({ client }, topic, 1), ERROR.KAFKA_STORAGE_ERROR)
})

test('a log may begin within a gap', async () => {
  assert.equal(await deleteRecords(client, topic, 0, 1000), 1000)
  await leaveGaps(0)
  assert.equal(await read({ client }, topic, 999), ERROR.OFFSET_OUT_OF_RANGE)
  assert.deepEqual(await valuesOf(broker, 'holes'), ['after'])
})
