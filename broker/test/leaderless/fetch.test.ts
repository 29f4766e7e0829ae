/** Goal: a LeaderlessLog gives consumers the right batches and errors, with few GETs. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { FetchPlan, TopicPartition } from 'waymark'
import { RECORD_GETS } from '../../../test/support/test-bucket.ts'
import { batchesOf } from '../../src/log/producers/stored-batches.ts'
import { RecordBatch } from '../../src/protocol/record-batch.ts'
import { CODECS } from '../compressors.ts'
import {
  batchOf,
  fetched,
  type LogKit,
  newTopic,
  openKit,
  readAll,
  sized,
  wordsIn,
} from './log-kit.ts'
import { at, storeObject } from './read-kit.ts'

let kit: LogKit
before(async () => {
  kit = await openKit()
})
after(() => kit[Symbol.asyncDispose]())

/** Another broker writes one object, with these batches for each partition. */
async function write(topic: TopicPartition[], ...batches: Buffer[]): Promise<void> {
  await using log = kit.newLog()
  await Promise.all(topic.flatMap(tp => batches.map(batch => log.produce(tp, batch))))
}

/** The sizes of the GETs that `work` causes. */
async function getsOf(work: () => Promise<unknown>): Promise<number[]> {
  const before = kit.bucket.count(RECORD_GETS)
  await work()
  return kit.bucket
    .callsOf(RECORD_GETS)
    .slice(before)
    .map(({ sizeBytes = 0 }) => sizeBytes)
}

test('offsets and budgets hold to one batch, also in merged extents', async () => {
  await using log = kit.newLog()
  const [one, two] = newTopic(2)
  await write([one, two], batchOf('a b'), batchOf('c d'))
  await write([one, two], batchOf('e f'), batchOf('g h'))
  const { length } = batchOf('a b')
  for (const extentCount of [2, 1]) {
    assert.equal((await kit.store.getSize(one)).extentCount, extentCount)
    assert.deepEqual(await fetched(log, [at(one, 3), at(two, 8)]), ['2:c 3:d 4:e 5:f 6:g 7:h', ''])
    assert.deepEqual(await fetched(log, [at(one, 0, length), at(two, 4, length + 1)]), [
      '0:a 1:b',
      '4:e 5:f 6:g 7:h',
    ])
    assert.deepEqual(await fetched(log, [at(one, 4), at(two, 0)], { maxBytes: 1 }), ['4:e 5:f', ''])
    assert.deepEqual(
      await fetched(log, [at(one, 8), at(two, 0, -1)], { maxBytes: -1, waitMs: -1 }),
      ['', '0:a 1:b'],
    )
    assert.deepEqual(await fetched(log, [at(one, 6), at(two, 0)], { maxBytes: 2 * length }), [
      '6:g 7:h',
      '0:a 1:b',
    ])
    await log.maintain([{ topicId: one.topicId }])
  }
})

test("a result stays within the call's maxBytes, and skips no batch that does not fit", async () => {
  await using log = kit.newLog()
  const [one, two] = newTopic(2)
  const [small, large] = [batchOf('s'), sized('l', 1000)]
  await write([one], small, large)
  await write([one, two], small)
  await write([two], large)
  const within = (maxBytes: number, offset = 0) =>
    fetched(log, [at(one, offset), at(two, 0)], { maxBytes })
  const both = small.length + large.length
  assert.deepEqual(await within(both - 1), ['0:s', ''])
  assert.deepEqual(await within(both), ['0:s 1:l', ''])
  assert.deepEqual(await within(2 * both), ['0:s 1:l 2:s', '0:s'])
  assert.deepEqual(await within(10, 1), ['1:l', ''])
})

test('leader epochs never fall, whatever is stored', async () => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  const batches = [-1, 0, -1].map(epoch => {
    const batch = new RecordBatch(batchOf('a'))
    batch.assign(0, epoch)
    return batch.bytes
  })
  await storeObject(kit.store, [tp], batches)
  await Promise.all(batches.map(batch => log.produce(tp, batch)))
  const [{ records }] = await log.fetch([at(tp, 0)])
  const epochs = Array.from(batchesOf(records), ({ leaderEpoch }) => leaderEpoch)
  assert.deepEqual(epochs, [0, 0, 0, 0, 0, 0])
})

test('records end before a hole in the plan', async t => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  for (const word of 'abc') await log.produce(tp, batchOf(word))
  const [plan] = (await kit.store.planFetch([at(tp, 0)])) as FetchPlan[]
  t.mock.method(kit.store, 'planFetch', async () => [plan])
  plan.extents.splice(1, 1)
  assert.deepEqual(await fetched(log, [at(tp, 0)]), ['0:a'])
  plan.extents.shift()
  assert.deepEqual(await fetched(log, [at(tp, 1)]), ['KAFKA_STORAGE_ERROR'])
})

test('a fetch of too many partitions is refused before any is routed', async t => {
  await using log = kit.newLog()
  const route = t.mock.method(kit.store, 'route')
  const requests = new Array(10_001).fill(at(newTopic()[0], 0))
  await assert.rejects(log.fetch(requests), { code: 'INVALID_REQUEST', message: /at most 10000/ })
  assert.equal(route.mock.callCount(), 0)
})

test("a result is the caller's own memory", async () => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  await log.produce(tp, batchOf('a'))
  const [{ records }] = await log.fetch([at(tp, 0)])
  records.fill(0)
  assert.equal(await readAll(log, tp), '0:a')
})

test('views outlive their eviction until release(), and become copies beyond the limit', async () => {
  await using log = kit.newLog({ cacheBytesMax: 150_000 })
  const [tp] = newTopic()
  const borrow = async (offset: number) => {
    const { results, release } = await log.fetchViews([at(tp, offset)])
    return { view: results[0].records[0], release }
  }
  const areShared = async (offset: number): Promise<boolean> => {
    const [one, two] = [await borrow(offset), await borrow(offset)]
    return one.view.buffer === two.view.buffer
  }
  await log.produce(tp, sized('a', 100_000))
  const [kept, other] = [await borrow(0), await borrow(0)]
  other.release()
  other.release()
  for (const word of 'bcd') await log.produce(tp, sized(word, 100_000))
  assert.deepEqual(wordsIn(kept.view), ['0:a'])
  assert.equal(await areShared(3), false)
  kept.release()
  assert.equal(await areShared(3), true)
})

test('a wait ends with an append, with its signal, or with close()', async () => {
  await using log = kit.newLog()
  const [tp, idle] = newTopic(2)
  const [waitMs, leaving] = [3_600_000, new AbortController()]
  const served = fetched(log, [at(tp, 0)], { waitMs })
  const aborted = log.fetch([at(idle, 0)], { waitMs, signal: leaving.signal })
  const closed = fetched(log, [at(idle, 0)], { waitMs })
  await write([tp], batchOf('a'))
  assert.deepEqual(await served, ['0:a'])
  leaving.abort(new Error('gone'))
  await assert.rejects(aborted, /gone/)
  await log.close()
  assert.deepEqual(await closed, ['NOT_LEADER_OR_FOLLOWER'])
  assert.deepEqual(await fetched(log, [at(tp, 0)]), ['NOT_LEADER_OR_FOLLOWER'])
})

test('only an offset outside the log is out of range, and not a deleted object', async () => {
  await using log = kit.newLog()
  const [tp, gone] = newTopic(2)
  await write([tp], batchOf('a'), batchOf('b'))
  await write([gone], batchOf('c'))
  await kit.store.setStartOffset(tp, 1)
  await kit.bucket.delete([`object/${(await kit.store.findByOffset(gone, 0)).objectId}`])
  const requests = [-1, 0, 3, 2 ** 62, 1].map(offset => at(tp, offset))
  assert.deepEqual(
    await fetched(log, [at(gone, 0), at({ ...tp, partition: -1 }, 0), ...requests]),
    [
      ...['KAFKA_STORAGE_ERROR', 'UNKNOWN_TOPIC_OR_PARTITION'],
      ...[...new Array(4).fill('OFFSET_OUT_OF_RANGE'), '1:b'],
    ],
  )
  const [{ startOffset, nextOffset }] = await log.fetch([at(tp, 0)])
  assert.deepEqual([startOffset, nextOffset], [1, 2])
})

test('a corrupt batch is an error of its partition, and is not cached', async () => {
  await using log = kit.newLog()
  const [tp, other] = newTopic(2)
  await write([tp, other], batchOf('a'), batchOf('bad'))
  await write([tp], batchOf('c'))
  using damage = kit.bucket.damage(RECORD_GETS, bytes => {
    const position = Buffer.from(bytes).indexOf('bad')
    if (position >= 0) bytes[position]++
  })
  assert.deepEqual(await fetched(log, [at(tp, 0), at(tp, 1), at(other, 0)]), [
    '0:a',
    'KAFKA_STORAGE_ERROR',
    '0:a 1:bad',
  ])
  damage.end()
  assert.equal(await readAll(log, tp), '0:a 1:bad 2:c')
})

test('a corrupt count in a skipped batch shifts no offsets', async () => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  await write([tp], batchOf('a b'), batchOf('c'), batchOf('d'))
  using _ = kit.bucket.damage(RECORD_GETS, bytes => bytes.fill(0, 26, 27))
  assert.deepEqual(await fetched(log, [at(tp, 2)]), ['KAFKA_STORAGE_ERROR'])
})

test('the batches before any damage are served, and those behind it if their offsets are known', async () => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  await write([tp], batchOf('a'), batchOf('b'), batchOf('c'))
  const [{ length }, failed] = [batchOf('a'), 'KAFKA_STORAGE_ERROR']
  const places = { sign: 8, length: 11, count: 26, record: length - 2 }
  for (const [name, place] of Object.entries(places)) {
    using _ = kit.bucket.damage(RECORD_GETS, bytes => {
      bytes[length + place] ^= 0x81
    })
    const expected = ['0:a', failed, name === 'record' ? '2:c' : failed]
    assert.deepEqual(await fetched(log, [at(tp, 0), at(tp, 1), at(tp, 2)]), expected, name)
  }
})

test('followers of 100 partitions cost at most 1.2 GETs an object, and none for own ones', async t => {
  await using writer = kit.newLog()
  await using reader = kit.newLog()
  const topic = newTopic(100)
  const batch = sized('a', 10_000)
  let gets = 0
  for (let offset = 0; offset < 10; ) {
    const from = offset
    // Later, the consumers lag by three objects.
    for (const end = offset + (offset < 4 ? 1 : 3); offset < end; offset++) {
      await Promise.all(topic.map(tp => writer.produce(tp, batch)))
    }
    const follow = (log: typeof reader) => async (): Promise<void> => {
      for (const tp of topic) {
        const [{ records }] = await log.fetch([at(tp, from)])
        assert.equal(records.length, (offset - from) * batch.length)
      }
    }
    assert.deepEqual(await getsOf(follow(writer)), [])
    gets += (await getsOf(follow(reader))).length
  }
  t.diagnostic(`${gets} GETs for 10 objects`)
  assert.ok(gets <= 12, `${gets} GETs`)
})

test('a lone backlog reads ranges, many backlogs share objects, and the cache has a limit', async () => {
  const topic = newTopic(20)
  const batch = sized('a', 2000)
  for (let i = 0; i < 10; i++) await write(topic, batch)
  await using log = kit.newLog()
  const readEach = async (): Promise<void> => {
    for (const tp of topic) await readAll(log, tp)
  }
  assert.deepEqual(await getsOf(() => readAll(log, topic[3])), new Array(10).fill(batch.length))
  assert.deepEqual(await getsOf(readEach), new Array(10).fill(20 * batch.length))
  await using small = kit.newLog({ cacheBytesMax: 4 * batch.length })
  await readAll(small, topic[0])
  assert.ok((await getsOf(() => readAll(small, topic[0]))).length >= 6)
})

test('listOffset() finds the ends of a log, and the first record of a time', async () => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  const list = (...times: number[]): Promise<string[]> =>
    Promise.all(
      times.map(async time => {
        const { errorCode, offset, timestamp } = await log.listOffset(tp, time)
        return errorCode === 0 ? `${offset}@${timestamp}` : `error ${errorCode}`
      }),
    )
  assert.deepEqual(await list(-1, -2, 0, -3), ['0@-1', '0@-1', '-1@-1', 'error 35'])
  await write([tp], batchOf('a b c', { timestamps: [10, 50, 20], codec: CODECS.gzip }))
  await write([tp], batchOf('d', { timestamps: [-1] }), batchOf('e f', { timestamps: [30, 60] }))
  assert.deepEqual(await list(0, 11, 51, 61, 2 ** 62), ['0@10', '1@50', '5@60', '-1@-1', '-1@-1'])
  await kit.store.setStartOffset(tp, 2)
  assert.deepEqual(await list(-1, -2, 0, 21), ['6@-1', '2@-1', '2@20', '4@30'])
})

test('startAt() can be repeated after a failure, and cuts no written log', async t => {
  await using log = kit.newLog()
  const [tp, written] = newTopic(2)
  t.mock.method(kit.store, 'setStartOffset', () => Promise.reject(new Error('crash')), { times: 1 })
  await assert.rejects(log.startAt(tp, 5_000_000), /crash/)
  await log.produce(tp, batchOf('a'))
  assert.deepEqual((await log.maintain([{ topicId: tp.topicId }])).errors, [])
  assert.equal(await readAll(log, tp), '5000000:a')
  for (let i = 0; i < 2; i++) await log.startAt(tp, 5_000_000)
  const result = await log.produce(tp, batchOf('b'))
  assert.deepEqual(result, { errorCode: 0, baseOffset: 5_000_001, startOffset: 5_000_000 })
  assert.deepEqual((await kit.store.validate(tp, { checkStorage: true })).anomalies, [])

  await log.startAt(written, 0)
  await log.produce(written, batchOf('a b'))
  for (const offset of [1, 2, 3])
    await assert.rejects(log.startAt(written, offset), { code: 'CONFLICT' })
  assert.equal(await readAll(log, written), '0:a 1:b')
})
