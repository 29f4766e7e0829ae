/** Goal: retention obeys the newest limit, waits for no merge, and a backlog shows in the report. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { TopicPartition } from 'waymark'
import { clock } from 'waymark/internal'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import { type LogKit, NOW, newTopic, oneOfEachShard, openKit, readAll, sized } from './log-kit.ts'

const HOUR_MS = 3_600_000

let kit: LogKit
before(async () => {
  kit = await openKit({ shards: 2 })
})
after(() => kit[Symbol.asyncDispose]())

async function write(tp: TopicPartition, words: string, time = NOW): Promise<void> {
  await using log = kit.newLog()
  for (const word of words.split(' ')) await log.produce(tp, sized(word, 9, time))
}

test('each call applies retention in all shards while a merge waits', async () => {
  await using log = kit.newLog()
  const [[busy], old] = [newTopic(), oneOfEachShard(kit.store)]
  await write(busy, 'a b')
  using hold = kit.bucket.hold({ ...RECORD_PUTS, times: 1 })
  const topics = [{ topicId: busy.topicId }, { topicId: old[0].topicId, retentionMs: HOUR_MS }]
  let round = log.maintain(topics)
  await hold.reached()
  for (const end of [1, 2]) {
    for (const tp of old) await write(tp, 'old', 1000)
    round = log.maintain(topics)
    for (const tp of old) await until(async () => (await log.listOffset(tp, -2)).offset === end)
  }
  const others = Array.from({ length: 40 }, () =>
    log.maintain([{ topicId: newTopic()[0].topicId }]),
  )
  hold.end()
  const { partitions, removedRecords } = await round
  assert.deepEqual([partitions, removedRecords], [3, 4])
  assert.equal(new Set(await Promise.all(others)).size, 15)
})

test('a limit that is lifted during the search deletes nothing', async t => {
  await using log = kit.newLog()
  const list = kit.store.listExtents.bind(kit.store)
  for (const [limits, lifted] of [
    [{ retentionMs: 1 }, { retentionMs: 2 ** 63 }],
    [{ retentionMs: NOW, retentionBytes: 0 }, { retentionBytes: 2 ** 63 }],
  ]) {
    const [tp] = newTopic()
    const topic = { topicId: tp.topicId, ...limits }
    await write(tp, 'a', NOW - HOUR_MS)
    let second: Promise<unknown> | undefined
    const lifting: typeof list = (...call) => {
      second = log.maintain([{ ...topic, ...lifted }])
      return list(...call)
    }
    t.mock.method(kit.store, 'listExtents', lifting, { times: 1 })
    await log.maintain([topic])
    await second
    assert.equal(await readAll(log, tp), '0:a')
  }
})

test('ages count from the call, however late the round is', async t => {
  await using log = kit.newLog()
  const [tp] = newTopic()
  await write(tp, 'a')
  const round = log.maintain([{ topicId: tp.topicId, retentionMs: HOUR_MS }])
  t.mock.method(clock, 'wallMs', () => NOW + 2 * HOUR_MS)
  assert.equal((await round).removedRecords, 0)
})

test('the backlog ages until a round has done its work', async t => {
  const past = t.mock.method(clock, 'monotonicMs', () => -2 * HOUR_MS)
  await using log = kit.newLog()
  past.mock.restore()
  const [tp] = newTopic()
  await write(tp, 'a b')
  using outage = kit.bucket.fail(RECORD_PUTS)
  assert.ok(Number((await log.maintain([{ topicId: tp.topicId }])).backlogMs) > HOUR_MS)
  outage.end()
  assert.ok(Number((await log.maintain([{ topicId: tp.topicId }])).backlogMs) < HOUR_MS)
})
