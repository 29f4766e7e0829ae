/**
 * Goal: a round of maintain() costs what has changed, and not what has piled up or is stored.
 * Method: count the requests to the bucket, and the rows that the store returns.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Metastore, TopicPartition } from 'waymark'
import { clock } from 'waymark/internal'
import type { LeaderlessLog } from 'waymark/leaderless'
import { RECORD_GETS, RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import { type LogKit, NOW, newTopic, oneOfEachShard, openKit, readAll, sized } from './log-kit.ts'

const DAY_MS = 86_400_000
const LISTS = ['listExtents', 'listObjects', 'getObjectUsage'] as const

/** Uploads objects with a batch for each partition, whose word names the partition and the object. */
async function upload(kit: LogKit, tps: TopicPartition[], objects: number, valueBytes: number) {
  await using log = kit.newLog({ cacheBytesMax: 0 })
  for (let i = 0; i < objects; i++) {
    await Promise.all(tps.map(tp => log.produce(tp, sized(`${tp.partition}/${i}`, valueBytes))))
  }
}

async function expectWords(log: LeaderlessLog, tps: TopicPartition[], length: number) {
  for (const tp of tps) {
    const words = Array.from({ length }, (_, i) => `${i}:${tp.partition}/${i}`)
    assert.equal(await readAll(log, tp), words.join(' '))
  }
}

/** A round never reads extents of this size, so the objects need no bytes. */
async function appendLarge(store: Metastore, tps: TopicPartition[], length: number) {
  const sizeBytes = 2 ** 20
  const batches = tps.map((topicPartition, i) => {
    return { topicPartition, recordCount: 1, position: i * sizeBytes, sizeBytes, maxTimestamp: NOW }
  })
  const ids = await store.preregisterSharedObjects(tps, length)
  const object = { sizeBytes: tps.length * sizeBytes, batches }
  await Promise.all(
    ids.map(objectId => store.append({ objectId, ...object }, { overload: 'wait' })),
  )
}

async function costOfRound({ store, bucket }: LogKit, log: LeaderlessLog, tp: TopicPartition) {
  let rows = 0
  for (const name of LISTS) {
    const real = store[name]
    Reflect.set(store, name, async (...call: unknown[]) => {
      const result = await Reflect.apply(real, store, call)
      rows += (result.extents ?? result.objects ?? result).length
      return result
    })
  }
  const getsBefore = bucket.count(RECORD_GETS)
  const report = await log.maintain([{ topicId: tp.topicId, retentionMs: 30 * DAY_MS }])
  for (const name of LISTS) Reflect.deleteProperty(store, name)
  assert.deepEqual(report.errors, [])
  return { ...report, rows, gets: bucket.count(RECORD_GETS) - getsBefore }
}

test('ten times the backlog costs at most twelve times as much, and is copied once', async () => {
  await using kit = await openKit()
  await using log = kit.newLog()
  const costs = []
  for (const objects of [18, 180]) {
    const tps = newTopic(32)
    await upload(kit, tps, objects, 20_000)
    const cost = await costOfRound(kit, log, tps[0])
    assert.deepEqual([cost.gets, cost.rewrittenExtents], [objects, objects * tps.length])
    const { sizeBytes, extentCount } = await kit.store.getSize(tps[0])
    assert.ok(sizeBytes / extentCount >= 200_000)
    await expectWords(log, tps, objects)
    costs.push(cost)
  }
  for (const name of ['rows', 'writtenObjects'] as const) {
    assert.ok(costs[1][name] <= 12 * costs[0][name], `${costs.map(cost => cost[name])} ${name}`)
  }
})

test('a second pass joins the extents that many partitions leave small', async () => {
  await using kit = await openKit()
  await using log = kit.newLog()
  const tps = newTopic(300)
  await upload(kit, tps, 24, 10_000)
  const { gets } = await costOfRound(kit, log, tps[0])
  assert.ok(gets <= 1.5 * 24, `${gets} GETs`)
  for (const tp of tps) assert.equal((await kit.store.getSize(tp)).extentCount, 1)
  await expectWords(log, tps, 24)
})

test('reads go on beside uploads, and a new log goes on where close() has ended a round', async () => {
  await using kit = await openKit()
  const tps = newTopic(8)
  await upload(kit, tps, 40, 100_000)
  const log = kit.newLog()
  using hold = kit.bucket.hold({ ...RECORD_PUTS, times: 1 })
  const round = log.maintain([{ topicId: tps[0].topicId }])
  await until(() => kit.bucket.count(RECORD_GETS) === 40)
  await until(async () => (await kit.store.getSize(tps[0])).extentCount < 30)
  await log.close()
  assert.deepEqual((await round).errors, [])
  hold.end()
  await using next = kit.newLog()
  assert.ok((await costOfRound(kit, next, tps[0])).gets < 30)
  await expectWords(next, tps, 40)
})

test('a quiet partition is copied a few times, and not in each round', async () => {
  await using kit = await openKit()
  await using log = kit.newLog()
  const [tp] = newTopic()
  let writtenBytes = 0
  for (let i = 0; i < 60; i++) {
    await log.produce(tp, sized('a', 5000))
    writtenBytes += (await costOfRound(kit, log, tp)).writtenBytes
  }
  const { sizeBytes, extentCount } = await kit.store.getSize(tp)
  assert.ok(writtenBytes < 3 * sizeBytes && extentCount < 10, `${writtenBytes / sizeBytes} copies`)
})

test('an idle round costs the same with ten times the objects, also after a restart', async () => {
  await using kit = await openKit({ shards: 2, sharedObjects: true })
  await using log = kit.newLog()
  const tps = oneOfEachShard(kit.store)
  const rows: number[] = []
  for (const objects of [100, 900]) {
    await appendLarge(kit.store, tps, objects)
    await costOfRound(kit, log, tps[0])
    await using restarted = kit.newLog()
    for (const one of [log, restarted]) rows.push((await costOfRound(kit, one, tps[0])).rows)
  }
  await appendLarge(kit.store, tps, 10)
  rows.push((await costOfRound(kit, log, tps[0])).rows)
  assert.ok(Math.max(...rows) <= 1.5 * rows[0], `${rows} rows`)
})

test('among many objects, a round notices the waste of other shards, new waste, and old age', async t => {
  await using kit = await openKit({ shards: 2, sharedObjects: true })
  await using log = kit.newLog({ levelling: false })
  const { store } = kit
  const [[kept], [, other]] = [oneOfEachShard(store), oneOfEachShard(store)]
  const dropOther = async () =>
    store.setStartOffset(other, (await store.getOffsets(other)).nextOffset)
  const moved = async () => (await costOfRound(kit, log, kept)).rewrittenExtents
  const wasteful = [kept, ...Array<TopicPartition>(5).fill(other)]
  await store.newSharedObjectId(wasteful)
  await upload(kit, [kept], 70, 9)
  await upload(kit, wasteful, 40, 9)
  assert.equal(await moved(), 0)
  await dropOther()
  assert.ok((await moved()) > 0)

  await upload(kit, wasteful, 40, 9)
  await dropOther()
  assert.ok((await moved()) > 0)

  await upload(kit, wasteful, 3, 9)
  await dropOther()
  assert.equal(await moved(), 0)
  t.mock.method(clock, 'wallMs', () => Date.now() + 8 * DAY_MS)
  assert.ok((await moved()) > 0)
})
