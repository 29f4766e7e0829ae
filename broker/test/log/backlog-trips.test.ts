/**
 * Goal: a backlog of lone messages takes few round trips to the bucket, also through the AWS SDK.
 * Reads are limited by their bytes, and leave room for uploads and for consumers that wait.
 * Method: a bucket that answers all its gets together, when no further one can come.
 * @slow
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Metastore } from 'waymark'
import { clock } from 'waymark/internal'
import { MockS3 } from '../../../test/s3/mock-s3.ts'
import { until } from '../../../test/support/until.ts'
import { Logs } from '../../src/log/logs.ts'
import { PieceCache } from '../../src/log/read/piece-cache.ts'
import { newBatch } from '../batches.ts'
import { newBuffers } from '../support/buffers.ts'
import { fetchAll, MIB, offsetsOf, SIZE } from './fetches.ts'
import { LOGS_OPTIONS, newBroker, TOPIC_ID, withCalls } from './storage.ts'

const MESSAGES = 1000
const KIB = 1024

/** Commits an object for each message. The objects go straight into the mock: puts are dear. */
async function fill(store: Metastore, s3: MockS3): Promise<void> {
  const topicPartition = { topicId: TOPIC_ID, partition: 0 }
  const ids = await store.preregisterObjects(topicPartition, MESSAGES)
  const objects = ids.map((objectId, offset) => {
    const { bytes } = newBatch()
    bytes.writeBigInt64BE(BigInt(offset))
    s3.objects.set(`object/${objectId}`, { bytes, headers: { etag: '"1"' }, at: new Date() })
    const offsets = { baseOffset: offset, lastOffset: offset, maxTimestamp: 0 }
    const extents = [{ topicPartition, ...offsets, position: 0, sizeBytes: SIZE }]
    return { objectId, sizeBytes: SIZE, footerPosition: SIZE, extents }
  })
  const terms = [{ topicPartition, terms: [{ term: 0, startOffset: 0 }] }]
  await store.addObjects({ objects, terms })
}

test('1000 lone messages take eight round trips through the SDK', { timeout: 300_000 }, async t => {
  const s3 = await MockS3.listen()
  const dataDir = await mkdtemp(join(tmpdir(), 'waymark-broker-test-'))
  const store = await Metastore.open({
    ...{ dataDir, objectStore: 's3://bucket', s3: s3.options, repeatSlowRequests: false },
    ...{ shards: 1, workers: 1, durability: 'os' },
  })
  let asked = 0
  const underWay = new Set<Promise<unknown>>()
  const get: Metastore['objects']['get'] = (...call) => {
    const reading = store.objects.get(...call).finally(() => underWay.delete(reading))
    underWay.add(reading)
    asked++
    return reading
  }
  const logs = new Logs(
    withCalls(store, { objects: withCalls(store.objects, { get }) }),
    LOGS_OPTIONS,
  )
  t.after(async () => {
    await logs.close()
    await store.close({ abrupt: true })
    await s3.close()
    await rm(dataDir, { recursive: true })
  })
  await fill(store, s3)
  const held: (() => void)[] = []
  s3.quirks.answer = ({ operation, key }) =>
    operation === 'get' && key.startsWith('object/')
      ? new Promise(resolve => held.push(() => resolve(undefined)))
      : undefined

  const broker = newBroker(store, logs, 1)
  const offsets: number[] = []
  const consume = async (): Promise<void> => {
    while (offsets.length < MESSAGES) {
      const wanted = [{ partition: 0, offset: offsets.length }]
      offsets.push(...offsetsOf((await fetchAll(broker, wanted, { maxWaitMs: 1_000_000 }))[0]))
    }
  }
  const consuming = consume()
  const trips: number[] = []
  for (let answered = 0; answered < MESSAGES; answered += trips.at(-1) as number) {
    const hasAll = (): boolean => held.length === Math.min(128, MESSAGES - answered)
    await until('the next gets are at the bucket together', hasAll)
    if (answered === 0) {
      const [id] = await store.preregisterObjects({ topicId: TOPIC_ID, partition: 0 }, 1)
      await store.objects.put(id, Buffer.from('an upload passes the reads'))
    }
    trips.push(held.length)
    const ending = [...underWay]
    for (const answer of held.splice(0)) answer()
    await Promise.all(ending)
  }
  await consuming
  assert.deepEqual(offsets, [...new Array(MESSAGES).keys()])
  assert.deepEqual(trips, [128, 128, 128, 128, 128, 128, 128, 104])
  assert.equal(asked, MESSAGES)
})

/** A cache over a store whose gets end when the test says so. */
function heldCache(cacheBytes: number) {
  const ends: (() => void)[] = []
  const get = (): Promise<Uint8Array> =>
    new Promise(resolve => ends.push(() => resolve(new Uint8Array(0))))
  const pieces = new PieceCache(
    { objects: { get } } as unknown as Metastore,
    cacheBytes,
    newBuffers(),
  )
  const read = (sizeBytes: number, isAhead = false): unknown =>
    pieces.read({ objectId: 'object', position: 0, sizeBytes }, TOPIC_ID, isAhead)
  return { ends, pieces, read }
}

test('reads are limited by their bytes, and those ahead leave a quarter', async t => {
  t.mock.method(clock, 'monotonicMs', () => 0)
  const atOnce = [
    [100, 128],
    [128 * KIB, 128],
    [256 * KIB, 64],
    [MIB, 16],
    [2 * MIB, 16],
  ]
  for (const [sizeBytes, count] of atOnce) {
    const { ends, pieces, read } = heldCache(1024 * MIB)
    // This read shows that the link is wide.
    read(MIB)
    for (const end of ends.splice(0)) end()
    await nextTurn()
    while (pieces.hasRoomAhead(sizeBytes)) read(sizeBytes, true)
    assert.equal(ends.length, 0.75 * count)
    for (let i = 0; i < count; i++) read(sizeBytes)
    assert.equal(ends.length, count)
  }
})

test('the place of a large read goes to eight small ones', async () => {
  const { ends, read } = heldCache(1024 * MIB)
  for (let i = 0; i < 16; i++) read(MIB)
  for (let i = 0; i < 20; i++) read(100)
  ends[0]()
  await nextTurn()
  assert.equal(ends.length, 16 + 8)
})

test('small reads ahead do not push each other out of a small cache', () => {
  const { ends, pieces, read } = heldCache(22_000)
  while (pieces.hasRoomAhead(100)) read(100, true)
  assert.equal(ends.length, 10)
})

test('a small range is not copied into a second buffer, and a large one gets a lease', async t => {
  const buffers = newBuffers()
  const leases = t.mock.method(buffers, 'lease').mock
  const get: Metastore['objects']['get'] = async (_, range, options) =>
    options?.into ?? new Uint8Array(range?.sizeBytes ?? 0)
  const pieces = new PieceCache({ objects: { get } } as unknown as Metastore, MIB, buffers)
  const read = (sizeBytes: number): Promise<Buffer> =>
    pieces.read({ objectId: 'object', position: 0, sizeBytes }, TOPIC_ID, false).reading
  assert.equal((await read(100)).length, 100)
  assert.equal(leases.callCount(), 0)
  assert.equal((await read(64 * KIB)).length, 64 * KIB)
  assert.equal(leases.callCount(), 1)
})
