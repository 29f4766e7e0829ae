/**
 * Goal: consumers get each committed batch once and whole, wherever it lies, within the limits that
 * they ask for; and reads of the bucket are few.
 * Method: Fetch over logs that have just started, so that only the bucket has the batches.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ExtentColumns, type Metastore, Partition } from 'waymark'
import { RECORD_GETS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import type { Logs } from '../../src/log/logs.ts'
import { ExtentReader } from '../../src/log/read/extent-reader.ts'
import { PieceCache } from '../../src/log/read/piece-cache.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { fetch } from '../../src/requests/fetch.ts'
import { newBatch } from '../batches.ts'
import { newBuffers } from '../support/buffers.ts'
import {
  type Answer,
  append,
  fetchAll,
  type Limits,
  MIB,
  offsetsOf,
  requestOf,
  SIZE,
  type Wanted,
} from './fetches.ts'
import { NO_LOGGER, newBroker, newClient, openStorage, TOPIC_ID, withCalls } from './storage.ts'

test('the tail and the bucket give the same batches', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  await append(logs, 0, 3)
  const started = storage.newLogs()
  for (const from of [logs, started]) {
    const broker = newBroker(storage.store, from, 1)
    const [answer] = await fetchAll(broker, [{ partition: 0, offset: 0, bytes: 3 * SIZE }])
    assert.equal(answer.errorCode, ERROR.NONE)
    assert.deepEqual([answer.highWatermark, answer.logStartOffset], [3, 0])
    const [second] = await fetchAll(broker, [{ partition: 0, offset: 1, bytes: 1 }])
    assert.deepEqual(offsetsOf(second), [1])
    assert.equal(offsetsOf(answer)[0], 0)
  }
  assert.equal(storage.bucket.count(RECORD_GETS), 3)
  // The extents that follow are in memory now, and the last batch is in the tail.
  await append(started, 0, 1)
  const broker = newBroker(storage.store, started, 1)
  const [answer] = await fetchAll(broker, [{ partition: 0, offset: 0 }])
  assert.deepEqual(offsetsOf(answer), [0, 1, 2, 3])
})

test('a fetch looks up its partitions in one call, with handles and columns it uses again', async () => {
  await using storage = await openStorage()
  const { store } = storage
  const logs = storage.newLogs()
  for (const partition of [0, 1, 2]) await append(logs, partition, 3)
  const calls: { rows: number; columns: ExtentColumns }[] = []
  const findByOffsetsInto: Metastore['findByOffsetsInto'] = (partitions, offsets, columns) => {
    assert.ok(partitions.every(partition => partition instanceof Partition))
    calls.push({ rows: partitions.length, columns })
    return store.findByOffsetsInto(partitions, offsets, columns)
  }
  const broker = newBroker(withCalls(store, { findByOffsetsInto }), storage.newLogs(), 3)
  const firstOffsets = async (offsets: number[]): Promise<number[]> => {
    const wanted = offsets.map((offset, partition) => ({ partition, offset }))
    return (await fetchAll(broker, wanted)).map(answer => offsetsOf(answer)[0])
  }
  assert.deepEqual(await firstOffsets([0, 1, 2]), [0, 1, 2])
  assert.deepEqual(await firstOffsets([2, 0]), [2, 0])
  assert.deepEqual(
    calls.map(({ rows }) => rows),
    [3, 2],
  )
  assert.equal(calls[0].columns, calls[1].columns)
  // Fetches at the same time must not see each other's answers.
  const offsets = [
    [0, 0, 1],
    [2, 1, 0],
  ]
  assert.deepEqual(await Promise.all(offsets.map(firstOffsets)), offsets)
})

test('the limits hold after the first batch', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  for (const partition of [0, 1, 2]) await append(logs, partition, 3)
  for (const from of [logs, storage.newLogs()]) {
    const broker = newBroker(storage.store, from, 3)
    const wanted = (bytes: number): Wanted[] =>
      [1, 0, 2].map(partition => ({ partition, offset: 0, bytes }))
    const countsOf = async (bytes: number, maxBytes: number): Promise<number[]> =>
      (await fetchAll(broker, wanted(bytes), { maxBytes })).map(one => offsetsOf(one).length)
    // Everything is in memory after the first fetches.
    for (let i = 0; i < 3; i++) await countsOf(MIB, MIB)
    assert.deepEqual(await countsOf(1, MIB), [1, 0, 0])
    assert.deepEqual(await countsOf(2 * SIZE, MIB), [2, 2, 2])
    assert.deepEqual(await countsOf(MIB, 4 * SIZE), [3, 1, 0])
    assert.deepEqual(await countsOf(MIB, 1), [1, 0, 0])
  }
})

test('whatever the limits, the batches come in order and without a gap', async () => {
  await using storage = await openStorage()
  // Half of the batches are in the tails, the others only in the bucket.
  const logs = storage.newLogs({ cacheBytesMax: 60 * (SIZE + 500) })
  const broker = newBroker(storage.store, logs, 2)
  for (let i = 0; i < 20; i++) {
    const appends = [0, 1, 1].map(partition => append(logs, partition, 1 + (i % 3)))
    await Promise.all(appends)
  }
  const ends = [0, 1].map(async partition => (await logs.open(TOPIC_ID, partition)).end)
  const [first, second] = await Promise.all(ends)
  assert.ok(second === 2 * first)
  for (const bytes of [1, SIZE, 3 * SIZE + 1, MIB]) {
    for (const maxBytes of [1, 2 * SIZE, 7 * SIZE, MIB]) {
      const next = [0, 0]
      const order = [0, 1]
      while (next[0] < first || next[1] < second) {
        const wanted = order.map(partition => ({ partition, offset: next[partition], bytes }))
        const answers = await fetchAll(broker, wanted, { maxBytes })
        for (const answer of answers) {
          const offsets = offsetsOf(answer)
          const from = next[answer.partitionIndex]
          assert.deepEqual(
            offsets,
            Array.from(offsets, (_, i) => from + i),
          )
          next[answer.partitionIndex] += offsets.length
        }
        const sizes = answers.map(({ records }) => Buffer.concat(records).length)
        assert.ok(Math.max(...sizes) <= Math.max(SIZE, bytes))
        assert.ok(sizes[0] + sizes[1] <= Math.max(SIZE, maxBytes))
        assert.ok(sizes[0] + sizes[1] > 0)
        order.reverse()
      }
      assert.deepEqual(next, [first, second])
    }
  }
})

test('a fetch reads only some of many large extents', async () => {
  await using storage = await openStorage()
  const before = storage.newLogs()
  const partitions = [0, 1, 2, 3, 4, 5]
  for (const partition of partitions) await append(before, partition, 1, 8 * MIB)
  const broker = newBroker(storage.store, storage.newLogs(), partitions.length)
  const wanted = partitions.map(partition => ({ partition, offset: 0, bytes: 9 * MIB }))
  const limits = { maxWaitMs: 1_000_000, minBytes: 50 * MIB }
  const answers = await fetchAll(broker, wanted, limits)
  assert.deepEqual(answers.map(offsetsOf), [[0], [0], [0], [0], [], []])
  const objects = new Set(storage.bucket.keysOf(RECORD_GETS))
  assert.equal(objects.size, 4)
})

test('a fetch waits for enough bytes, and leaves nothing behind', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const broker = newBroker(storage.store, logs, 2)
  const wanted = [0, 1].map(partition => ({ partition, offset: 0 }))
  const open = await Promise.all([logs.open(TOPIC_ID, 0), logs.open(TOPIC_ID, 1)])
  const watchers = (): number[] => open.map(log => log.watchers.size)
  const limits = { maxWaitMs: 1_000_000, minBytes: 2 * SIZE }
  let isAnswered = false
  const answer = fetchAll(broker, wanted, limits).finally(() => {
    isAnswered = true
  })
  await append(logs, 1, 1)
  await new Promise(setImmediate)
  assert.deepEqual([isAnswered, ...watchers()], [false, 1, 1])
  await append(logs, 0, 1)
  assert.deepEqual((await answer).map(offsetsOf), [[0], [0]])
  assert.deepEqual(watchers(), [0, 0])

  const late = await fetchAll(broker, wanted, { maxWaitMs: 1, minBytes: 3 * SIZE })
  assert.deepEqual(late.map(offsetsOf), [[0], [0]], 'after the wait it gets what there is')
  const nothing = await fetchAll(broker, [{ partition: 0, offset: 1 }], { maxWaitMs: 1 })
  assert.deepEqual(nothing[0].records, [])
  assert.deepEqual(watchers(), [0, 0])
})

test('a waiting fetch ends when the broker leads no more', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const broker = newBroker(storage.store, logs, 1)
  const answer = fetchAll(broker, [{ partition: 0, offset: 0 }], { maxWaitMs: 1_000_000 })
  await logs.open(TOPIC_ID, 0)
  await new Promise(setImmediate)
  await logs.close()
  assert.equal((await answer)[0].errorCode, ERROR.NOT_LEADER_OR_FOLLOWER)
})

test('errors end the wait', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  await append(logs, 0, 2)
  const log = await logs.open(TOPIC_ID, 0)
  log.onTruncated(1)
  const broker = newBroker(storage.store, logs, 1)
  const codeOf = async (wanted: Wanted): Promise<number> =>
    (await fetchAll(broker, [wanted], { maxWaitMs: 1_000_000 }))[0].errorCode
  assert.equal(await codeOf({ partition: 0, offset: 0 }), ERROR.OFFSET_OUT_OF_RANGE)
  assert.equal(await codeOf({ partition: 0, offset: 3 }), ERROR.OFFSET_OUT_OF_RANGE)
  assert.equal(await codeOf({ partition: 1, offset: 0 }), ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  const { term } = log
  const older = { partition: 0, offset: 1, epoch: term - 1 }
  assert.equal(await codeOf(older), ERROR.FENCED_LEADER_EPOCH)
  assert.equal(await codeOf({ ...older, epoch: term + 1 }), ERROR.UNKNOWN_LEADER_EPOCH)
  assert.equal(await codeOf({ ...older, epoch: term }), ERROR.NONE)
})

test('topics have names or ids, and there are no sessions', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  await append(logs, 0, 1)
  const broker = newBroker(storage.store, logs, 1)
  const request = requestOf([{ partition: 0, offset: 0 }], {})
  const [named] = request.topics
  const codeOf = async (topic: Partial<typeof named>, version: number): Promise<unknown> => {
    const topics = [{ ...named, ...topic }]
    const answer = await fetch.handle(broker, { ...request, topics }, newClient(version))
    return answer?.responses[0].partitions[0].errorCode
  }
  assert.equal(await codeOf({}, 12), ERROR.NONE)
  assert.equal(await codeOf({ topic: 'other' }, 12), ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  assert.equal(await codeOf({ topicId: TOPIC_ID }, 13), ERROR.NONE)
  assert.equal(await codeOf({}, 13), ERROR.UNKNOWN_TOPIC_ID)
})

test('partitions that share an object are read with one request', async () => {
  await using storage = await openStorage()
  const before = storage.newLogs()
  const partitions = Array.from({ length: 1000 }, (_, partition) => partition)
  const opened = await Promise.all(partitions.map(one => before.open(TOPIC_ID, one)))
  await Promise.all(opened.map(log => log.append(newBatch())))
  const broker = newBroker(storage.store, storage.newLogs(), partitions.length)
  const wanted = partitions.map(partition => ({ partition, offset: 0 }))
  const answers = await Promise.all([fetchAll(broker, wanted), fetchAll(broker, wanted)])
  for (const answer of answers) {
    assert.ok(answer.every(one => offsetsOf(one).length === 1))
  }
  assert.equal(storage.bucket.count(RECORD_GETS), 1)
})

test('a consumer that reads on finds the next extents in memory', async () => {
  await using storage = await openStorage()
  const { store } = storage
  await append(storage.newLogs(), 0, 12, MIB)
  const reads: Promise<unknown>[] = []
  const get: Metastore['objects']['get'] = (...call) => {
    const reading = store.objects.get(...call)
    reads.push(reading)
    return reading
  }
  const logs = storage.newLogs({}, { objects: withCalls(store.objects, { get }) })
  const broker = newBroker(store, logs, 1)
  const counts: number[] = []
  for (let offset = 0; offset < 12; offset++) {
    const [answer] = await fetchAll(broker, [{ partition: 0, offset, bytes: 1 }])
    assert.deepEqual(offsetsOf(answer), [offset])
    // Reading ahead waits until a large answer is sent.
    for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate)
    await Promise.all(reads)
    counts.push(reads.length)
  }
  assert.deepEqual(counts, [3, 6, 9, 12, 12, 12, 12, 12, 12, 12, 12, 12])
})

test('the cache has a limit, and a failed read is repeated', async () => {
  await using storage = await openStorage()
  await append(storage.newLogs(), 0, 3, MIB)
  const logs = storage.newLogs()
  const log = await logs.open(TOPIC_ID, 0)
  const reader = new ExtentReader(new PieceCache(storage.store, 2.5 * MIB, newBuffers()), NO_LOGGER)
  const load = async (offset: number): Promise<number> =>
    (await reader.load(log, await log.handle.findByOffset(offset))).bytes.length
  for (const offset of [0, 1, 0, 2, 0]) await load(offset)
  assert.equal(storage.bucket.count(RECORD_GETS), 3, 'the one that was used last stays')
  await load(1)
  assert.equal(storage.bucket.count(RECORD_GETS), 4)

  const extent = await log.handle.findByOffset(0)
  const replaced = { ...extent, objectId: TOPIC_ID }
  assert.equal((await reader.load(log, replaced)).bytes.length, extent.sizeBytes)
  const missing = await log.handle.findByOffset(2)
  await storage.bucket.delete([`object/${missing.objectId}`])
  await assert.rejects(reader.load(log, missing), { code: ERROR.KAFKA_STORAGE_ERROR })
  await assert.rejects(reader.load(log, missing), { code: ERROR.KAFKA_STORAGE_ERROR })
})

test('a read waits while the metastore has no room for it', async () => {
  await using storage = await openStorage()
  const { store } = storage
  await append(storage.newLogs(), 0, 1)
  const overloads: unknown[] = []
  const get: Metastore['objects']['get'] = (id, range, options) => {
    overloads.push(options?.overload)
    return store.objects.get(id, range, options)
  }
  const logs = storage.newLogs({}, { objects: withCalls(store.objects, { get }) })
  const [answer] = await fetchAll(newBroker(store, logs, 1), [{ partition: 0, offset: 0 }])
  assert.deepEqual([answer.errorCode, offsetsOf(answer)], [ERROR.NONE, [0]])
  assert.deepEqual(overloads, ['wait'])
})

test('a fetch does not wait for bytes that the log has', { timeout: 60_000 }, async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  await append(logs, 0, 8)
  const waitingFor = (minBytes: number): Limits => ({ maxWaitMs: 1_000_000, minBytes })
  const firstOf = async (from: Logs, bytes: number, limits: Limits): Promise<number[]> => {
    const wanted = [
      { partition: 1, offset: 0 },
      { partition: 0, offset: 0, bytes },
    ]
    return offsetsOf((await fetchAll(newBroker(storage.store, from, 2), wanted, limits))[1])
  }
  const all = [0, 1, 2, 3, 4, 5, 6, 7]
  assert.deepEqual(await firstOf(storage.newLogs(), MIB, waitingFor(5 * SIZE)), all)
  // Whole batches cannot fill these limits.
  const room = 2 * SIZE + 1
  assert.deepEqual(await firstOf(logs, room, waitingFor(room)), [0, 1])
  assert.deepEqual(await firstOf(logs, MIB, { ...waitingFor(room), maxBytes: room }), [0, 1])
  assert.deepEqual(await firstOf(storage.newLogs(), 1, waitingFor(room)), [0])
})

test('a fetch that has read the end of the log from the bucket waits', async () => {
  await using storage = await openStorage()
  await append(storage.newLogs(), 0, 1)
  const logs = storage.newLogs()
  const limits = { maxWaitMs: 1_000_000, minBytes: 2 * SIZE }
  const answer = fetchAll(newBroker(storage.store, logs, 1), [{ partition: 0, offset: 0 }], limits)
  const log = await logs.open(TOPIC_ID, 0)
  const waiting = until(() => log.watchers.size === 1)
  assert.equal(await Promise.race([waiting, answer]), undefined)
  await append(logs, 0, 1)
  assert.deepEqual((await answer).map(offsetsOf), [[0, 1]])
})

test('a damaged batch is read once more, and is neither served nor kept', async () => {
  await using storage = await openStorage()
  const { bucket, store } = storage
  const log = await storage.newLogs().open(TOPIC_ID, 0)
  await Promise.all([0, 1, 2].map(() => log.append(newBatch())))
  const intact = Buffer.concat(log.tail.read(0, MIB) ?? [])
  // Each byte of the second batch but those of its leader epoch, which nothing covers.
  const places = Array.from({ length: SIZE }, (_, at) => at).filter(at => at < 12 || at >= 16)
  for (const place of places) {
    const logged: string[] = []
    const error = (_: object, message: string): void => void logged.push(message)
    const broker = newBroker(store, storage.newLogs({ logger: { ...NO_LOGGER, error } }), 1)
    const read = async (offset: number): Promise<Answer> =>
      (await fetchAll(broker, [{ partition: 0, offset }]))[0]
    const damage = bucket.damage(RECORD_GETS, bytes => {
      bytes[SIZE + place] ^= 1
    })
    for (let i = 0; i < 2; i++) assert.equal((await read(1)).errorCode, ERROR.KAFKA_STORAGE_ERROR)
    assert.deepEqual(logged, ['records could not be read from the bucket'])
    if (place === SIZE - 1) assert.deepEqual(offsetsOf(await read(2)), [2])
    assert.deepEqual(offsetsOf(await read(0)), [0], `byte ${place}`)
    damage.end()
    assert.deepEqual(Buffer.concat((await read(0)).records), intact)
  }
  const broker = newBroker(store, storage.newLogs(), 1)
  bucket.damage({ ...RECORD_GETS, times: 1 }, bytes => {
    bytes[SIZE - 1] ^= 1
  })
  const [answer] = await fetchAll(broker, [{ partition: 0, offset: 0 }])
  assert.deepEqual(Buffer.concat(answer.records), intact, 'the second read is intact')
})

test('an answer keeps hardly more memory than it has bytes', async () => {
  await using storage = await openStorage()
  const log = await storage.newLogs().open(TOPIC_ID, 0)
  const value = Buffer.alloc(100_000)
  await Promise.all(Array.from({ length: 20 }, () => log.append(newBatch({ value }))))
  const broker = newBroker(storage.store, storage.newLogs(), 1)
  const [{ records }] = await fetchAll(broker, [{ partition: 0, offset: 3, bytes: 1 }])
  // Buffers that are used again have sizes in steps of a sixteenth.
  assert.ok(records[0].buffer.byteLength <= (records[0].length * 17) / 16)
})
