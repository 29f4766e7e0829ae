/** Goal: maintain() removes only what is due, changes no record, and lets the bucket shrink. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { TopicPartition } from 'waymark'
import { clock } from 'waymark/internal'
import { RECORD_GETS, RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { batchOf, fetched, type LogKit, NOW, newTopic, openKit, readAll, sized } from './log-kit.ts'

const HOUR_MS = 3_600_000

let kit: LogKit
before(async () => {
  kit = await openKit()
})
after(() => kit[Symbol.asyncDispose]())

/** Another broker writes an object for each batch. */
async function write(tp: TopicPartition, ...batches: Buffer[]): Promise<void> {
  await using log = kit.newLog({ objectBytesMax: 1 })
  await Promise.all(batches.map(batch => log.produce(tp, batch)))
}

const each = (words: string): Buffer[] => words.split(' ').map(word => batchOf(word))

async function rangesOf(tp: TopicPartition): Promise<string> {
  const { extents } = await kit.store.listExtents(tp)
  return extents.map(({ baseOffset, lastOffset }) => `${baseOffset}-${lastOffset}`).join(' ')
}

test('retention removes what is too old or too large, and stops at the first record to keep', async () => {
  await using log = kit.newLog()
  const topics = [0, 1, 2].map(() => newTopic()[0])
  const batches = [sized('a', 9, 0), sized('b', 9, 1000), sized('c', 9, -1), sized('d', 9, 1000)]
  for (const tp of topics) await write(tp, ...batches)
  const limits = [
    { retentionMs: HOUR_MS },
    { retentionBytes: 3 * batches[0].length },
    { retentionMs: -1 },
  ]
  const report = await log.maintain(topics.map(({ topicId }, i) => ({ topicId, ...limits[i] })))
  assert.deepEqual([report.partitions, report.removedRecords, report.errors], [3, 3, []])
  assert.deepEqual(await Promise.all(topics.map(tp => readAll(log, tp))), [
    '2:c 3:d',
    '1:b 2:c 3:d',
    '0:a 1:b 2:c 3:d',
  ])
})

test('retention keeps a record that is appended after its search', async t => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  await write(tp, sized('old', 9, 1000))
  const list = kit.store.listExtents.bind(kit.store)
  const racing: typeof list = (...call) => list(...call).finally(() => write(tp, batchOf('new')))
  t.mock.method(kit.store, 'listExtents', racing, { times: 1 })
  await log.maintain([{ topicId: tp.topicId, retentionMs: HOUR_MS }])
  assert.equal(await readAll(log, tp), '1:new')
})

test('merged extents keep their offsets and timestamps, and old ones join no new ones', async () => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  await write(tp, ...[1000, 3000, 2000].map(time => sized('old', 9, time)), ...each('a b'))
  await write(tp, sized('large', 600_000), ...each('c d'))
  const words = await readAll(log, tp)
  const { rewrittenExtents, errors } = await log.maintain([{ topicId: tp.topicId }])
  assert.deepEqual([rewrittenExtents, errors, await rangesOf(tp)], [7, [], '0-2 3-4 5-5 6-7'])
  assert.equal((await kit.store.findByOffset(tp, 0)).maxTimestamp, 3000)
  assert.equal(await readAll(log, tp), words)
})

test('merging works after a truncation inside an extent, and drops the batches before it', async () => {
  await using log = kit.newLog()
  for (const [start, ranges] of [
    [1, '0-8'],
    [4, '2-8'],
    [5, '4-8'],
  ] as const) {
    const [tp] = newTopic()
    await Promise.all(['a b', 'c d', 'e f'].map(words => log.produce(tp, batchOf(words))))
    await write(tp, ...each('g h i'))
    await kit.store.setStartOffset(tp, start)
    const words = await readAll(log, tp)
    assert.deepEqual((await log.maintain([{ topicId: tp.topicId }])).errors, [])
    assert.deepEqual([await rangesOf(tp), await readAll(log, tp)], [ranges, words])
    assert.deepEqual((await kit.store.validate(tp)).anomalies, [])
  }
})

test('a round with nothing due makes no request to the bucket', async () => {
  await using log = kit.newLog()
  await using restarted = kit.newLog()
  const [tp] = newTopic()
  const topics = [{ topicId: tp.topicId, retentionMs: HOUR_MS }]
  await write(tp, ...each('a b c d'))
  await log.maintain(topics)
  // One more batch is not worth a copy of the four.
  await write(tp, batchOf('e'))
  const data = { key: /^object\/|\.sst$/ }
  const calls = kit.bucket.count(data)
  for (const one of [log, restarted]) await one.maintain(topics)
  assert.equal(kit.bucket.count(data), calls)
  await write(tp, batchOf('f'))
  await log.maintain(topics)
  assert.equal(await rangesOf(tp), '0-5')
})

test('damaged bytes are not copied, and the next round tries again', async () => {
  await using log = kit.newLog()
  const [tp, other] = newTopic(2)
  const topics = [{ topicId: tp.topicId }]
  await write(tp, ...each('a bad'), sized('large', 600_000))
  await write(other, ...each('a b'))
  using damage = kit.bucket.damage(RECORD_GETS, bytes => {
    if (Buffer.from(bytes).includes('bad')) bytes[70]++
  })
  assert.match(
    String((await log.maintain(topics)).errors),
    /offsets 1 to 1 of object.* are corrupt/,
  )
  assert.deepEqual([await rangesOf(tp), await rangesOf(other)], ['0-0 1-1 2-2', '0-1'])
  damage.end()
  using outage = kit.bucket.fail(RECORD_PUTS)
  assert.equal((await log.maintain(topics)).errors.length, 1)
  outage.end()
  await log.maintain(topics)
  assert.deepEqual([await rangesOf(tp), await readAll(log, tp)], ['0-1 2-2', '0:a 1:bad 2:large'])
})

test('rounds of two nodes may overlap, and waiting calls share a round', async () => {
  await using slow = kit.newLog()
  await using fast = kit.newLog()
  const [tp] = newTopic()
  const topics = [{ topicId: tp.topicId }]
  await write(tp, ...each('a b'))
  using hold = kit.bucket.hold({ ...RECORD_PUTS, times: 1 })
  const late = slow.maintain(topics)
  await hold.reached()
  const waiting = [slow.maintain(topics), slow.maintain(topics)]
  await write(tp, batchOf('c'))
  await fast.maintain(topics)
  hold.end()
  const { writtenObjects, errors } = await late
  assert.deepEqual([writtenObjects, errors, await readAll(slow, tp)], [0, [], '0:a 1:b 2:c'])
  assert.equal(await waiting[0], await waiting[1])
})

test('close() ends a round that waits for the bucket', async () => {
  const log = kit.newLog()
  const [tp] = newTopic()
  await write(tp, ...each('a b'))
  using hold = kit.bucket.hold(RECORD_GETS)
  const round = log.maintain([{ topicId: tp.topicId }])
  await hold.reached()
  await log.close()
  assert.deepEqual([(await round).errors, await rangesOf(tp)], [[], '0-0 1-1'])
})

test('quiet partitions keep at most twice their bytes in the bucket', async t => {
  await using own = await openKit({ garbageDelayMs: 0 })
  await using log = own.newLog()
  const [[busy], quiet] = [newTopic(), newTopic(101)]
  const [large, small] = [sized('busy', 100_000, NOW - HOUR_MS), sized('quiet', 30)]
  // Half of the objects have the only extent of a partition, which no merge moves.
  for (let i = 0; i < 200; i++) {
    await Promise.all([log.produce(busy, large), log.produce(quiet[Math.min(i, 100)], small)])
  }
  for (const [retentionMs, liveBytes] of [
    [-1, 200 * (large.length + small.length)],
    [1000, 200 * small.length],
  ]) {
    await log.maintain([{ topicId: busy.topicId, retentionMs }, { topicId: quiet[0].topicId }])
    await own.store.flush()
    await own.store.collectGarbage()
    const { objects } = await own.bucket.list('object/')
    const storedBytes = objects.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    t.diagnostic(`${storedBytes} bytes for ${liveBytes}`)
    assert.ok(storedBytes >= liveBytes && storedBytes <= 2 * liveBytes, `${storedBytes} bytes`)
  }
  assert.equal(await readAll(log, quiet[7]), '0:quiet')
})

test('the neighbours of a lost object are merged, and its retries end after an hour', async t => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  const round = () => log.maintain([{ topicId: tp.topicId }])
  await write(tp, ...each('a b c lost d e f'))
  await kit.bucket.delete([`object/${(await kit.store.findByOffset(tp, 3)).objectId}`])
  for (const rewritten of [6, 0]) {
    const { rewrittenExtents, errors } = await round()
    assert.deepEqual([rewrittenExtents, errors.length], [rewritten, 1])
  }
  assert.equal(await rangesOf(tp), '0-2 3-3 4-6')
  assert.deepEqual(await fetched(log, [{ topicPartition: tp, offset: 4 }]), ['4:d 5:e 6:f'])
  t.mock.method(clock, 'wallMs', () => Date.now() + HOUR_MS)
  await round()
  assert.deepEqual((await round()).errors, [])
})

test('extents stay if they are large enough, or as long as levelling is off', async () => {
  await using off = kit.newLog({ levelling: false })
  await using on = kit.newLog()
  const [tp] = newTopic()
  const topics = [{ topicId: tp.topicId }]
  await write(tp, ...Array(40).fill(batchOf('a')), ...Array(2).fill(sized('large', 250_000)))
  assert.equal((await off.maintain(topics)).rewrittenExtents, 0)
  const mark = async () =>
    Buffer.from((await kit.store.records('waymark-leaderless').get(tp, 'log')) ?? [])
  assert.deepEqual(await mark(), Buffer.from('\x01{"mergedUpTo":0,"seenUpTo":42,"trimmed":[0,0]}'))
  await on.maintain(topics)
  assert.equal(await rangesOf(tp), '0-39 40-40 41-41')
})

test('deleted records leave the bucket within eight days, however few they are', async t => {
  await using own = await openKit({ garbageDelayMs: 0 })
  await using log = own.newLog({ levelling: false })
  const [kept, removed, truncated] = [0, 1, 2].map(() => newTopic()[0])
  await Promise.all([
    log.produce(kept, sized('kept', 5000)),
    log.produce(removed, batchOf('secret')),
    ...each('secret rest').map(batch => log.produce(truncated, batch)),
  ])
  await own.store.removeTopics([removed.topicId])
  await own.store.setStartOffset(truncated, 1)
  const topics = [kept, truncated].map(({ topicId }) => ({ topicId }))
  for (const [days, rewritten] of [
    [0, 1],
    [6, 0],
    [8, 1],
  ]) {
    const later = t.mock.method(clock, 'wallMs', () => Date.now() + days * 24 * HOUR_MS)
    await using restarted = own.newLog({ levelling: false })
    assert.equal((await restarted.maintain(topics)).rewrittenExtents, rewritten)
    later.mock.restore()
  }
  await own.store.flush()
  await own.store.collectGarbage()
  for (const { key } of (await own.bucket.list('object/')).objects) {
    assert.ok(!Buffer.from((await own.bucket.get(key)) ?? []).includes('secret'))
  }
  assert.deepEqual([await readAll(log, kept), await readAll(log, truncated)], ['0:kept', '1:rest'])
})
