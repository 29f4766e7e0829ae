/**
 * Goal: a shard's survey of its objects hides no waste, and keeps idle rounds cheap.
 * Method: more objects than a survey needs, which no merge removes.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicPartition } from 'waymark'
import { type LogKit, newTopic, oneOfEachShard, openKit, sized } from './log-kit.ts'

const UNMERGED = { levelling: false }

/** Each object has a batch of each given size. */
async function upload(kit: LogKit, objects: number, ...batches: [TopicPartition, number][]) {
  await using log = kit.newLog()
  for (let i = 0; i < objects; i++) {
    await Promise.all(batches.map(([tp, valueBytes]) => log.produce(tp, sized('a', valueBytes))))
  }
}

const only = ({ topicId }: TopicPartition) => [{ topicId }]

test('bytes that die in a new object before a round has seen them cause a scan', async () => {
  await using kit = await openKit({ durability: 'os' })
  await using log = kit.newLog(UNMERGED)
  const [[kept], [removed]] = [newTopic(), newTopic()]
  await upload(kit, 70, [kept, 100])
  await log.maintain(only(kept))
  await upload(kit, 2, [kept, 100], [removed, 10_000])
  await kit.store.removeTopics([removed.topicId])
  assert.equal((await log.maintain(only(kept))).rewrittenExtents, 2)
})

test('each call moves its topics out of due objects, also after a restart, and looks only once', async t => {
  await using kit = await openKit({ durability: 'os' })
  await using log = kit.newLog(UNMERGED)
  const [idle, first, second, unnamed, removed] = Array.from({ length: 5 }, () => newTopic()[0])
  await upload(kit, 1, [idle, 9])
  await upload(kit, 70, [first, 9], [second, 9], [unnamed, 9], [removed, 2000])
  // Otherwise each topic's growth would cause a scan.
  await log.maintain([idle, first, second].flatMap(only))
  await kit.store.removeTopics([removed.topicId])
  await log.maintain(only(idle))
  assert.equal((await log.maintain(only(first))).rewrittenExtents, 70)
  await log.maintain(only(idle))

  await using restarted = kit.newLog(UNMERGED)
  assert.equal((await restarted.maintain(only(second))).rewrittenExtents, 70)
  const rounds = async (): Promise<void> => {
    for (const tp of [idle, first, second]) await restarted.maintain(only(tp))
  }
  await rounds()
  const lists = (['listObjects', 'listExtents'] as const).map(name =>
    t.mock.method(kit.store, name),
  )
  await rounds()
  assert.deepEqual(
    lists.map(({ mock }) => mock.callCount()),
    [0, 0],
  )
})

test('any negative retentionBytes is no limit', async () => {
  await using kit = await openKit({ durability: 'os' })
  await using log = kit.newLog(UNMERGED)
  const [tp] = newTopic()
  await upload(kit, 2, [tp, 9])
  for (const retentionBytes of [-2, -(2 ** 63)]) {
    const report = await log.maintain([{ topicId: tp.topicId, retentionBytes }])
    assert.deepEqual([report.partitions, report.removedRecords, report.errors], [1, 0, []])
  }
  await assert.rejects(log.maintain([{ topicId: tp.topicId, retentionBytes: -1.5 }]), {
    code: 'INVALID_REQUEST',
  })
})

test('a shard does not count on others to stay in a sparse object', async () => {
  await using kit = await openKit({ shards: 3, sharedObjects: true, durability: 'os' })
  await using log = kit.newLog(UNMERGED)
  const [[own], [, second], [, , third], [removed]] = [1, 2, 3, 4].map(() =>
    oneOfEachShard(kit.store),
  )
  await upload(kit, 1, [own, 600_000])
  await upload(kit, 70, [own, 100], [second, 100], [third, 100], [removed, 10_000])
  await kit.store.removeTopics([removed.topicId])
  for (const tp of [own, second, third, own]) await log.maintain(only(tp))
  const { objects } = await kit.store.listObjects(0)
  assert.ok(objects.reduce((sum, one) => sum + one.sizeBytes - 2 * one.usedBytes, 0) <= 0)
})
