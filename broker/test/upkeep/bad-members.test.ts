/**
 * Goal: a partition or object that fails for good holds up no other in gather, merge and repack.
 * Method: the bucket or the metastore refuses all that concerns one topic of a shard.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Metastore, MetastoreError } from 'waymark'
import { RECORD_GETS } from '../../../test/support/test-bucket.ts'
import type { Topic } from '../../src/topics/registry.ts'
import { deleteBefore } from '../../src/upkeep/cuts.ts'
import { Merge } from '../../src/upkeep/merge.ts'
import { Upkeep } from '../../src/upkeep/upkeep.ts'
import { newBatch } from '../batches.ts'
import { withCalls } from '../log/storage.ts'
import { Scene, TIMEOUT } from './scene.ts'

type Upload = Parameters<Scene['upload']>[number]

/** Uploads so many objects, each with a batch for every partition of the topics. */
async function fill(scene: Scene, count: number, ...topics: Topic[]): Promise<void> {
  for (let i = 0; i < count; i++) {
    const uploads = topics.flatMap(topic =>
      Array.from({ length: topic.partitions }, (_, partition): Upload => {
        return [topic, partition, newBatch({ value: Buffer.alloc(2000) })]
      }),
    )
    await scene.upload(...uploads)
  }
}

/** The bucket denies the objects that exist now. */
async function denyPresentObjects(scene: Scene): Promise<void> {
  const ids = await scene.objectIds()
  scene.storage.bucket.fail({ method: 'get', key: key => ids.some(id => key.includes(id)) })
}

function extentCounts(scene: Scene, ...topics: Topic[]): Promise<number[]> {
  return Promise.all(topics.map(async topic => (await scene.extents(topic)).length))
}

function beforeEachCommit(
  scene: Scene,
  act: (request: Parameters<Metastore['replaceObjects']>[0]) => unknown,
): Scene['broker'] {
  const replaceObjects: Metastore['replaceObjects'] = async (request, options) => {
    await act(request)
    return await scene.store.replaceObjects(request, options)
  }
  return { ...scene.broker, store: withCalls(scene.store, { replaceObjects }) }
}

test('gather and merge go on beside many unreadable objects', TIMEOUT, async () => {
  await using scene = await Scene.open()
  const bad = await scene.topic()
  await fill(scene, 20, bad)
  await denyPresentObjects(scene)
  for (const rule of ['gather', 'merge'] as const) {
    const good = await scene.topic()
    await fill(scene, 3, good)
    await assert.rejects(scene.apply(rule), /refuses/)
    assert.deepEqual(await extentCounts(scene, bad, good), [20, 1], rule)
    await scene.expectWhole(good)
  }
  scene.storage.bucket.heal()
  await scene.apply('merge')
  assert.deepEqual(await extentCounts(scene, bad), [1])
  await scene.expectWhole(bad)
})

test('repack frees the objects beside an unreadable one', TIMEOUT, async () => {
  await using scene = await Scene.open()
  const [kept, deleted] = [await scene.topic(), await scene.topic(3)]
  await fill(scene, 1, kept, deleted)
  await denyPresentObjects(scene)
  await fill(scene, 3, kept, deleted)
  await scene.broker.topics.delete(deleted.topicId)
  await scene.broker.topics.removeDeleted()
  await assert.rejects(scene.apply('repack'), /refuses/)
  assert.deepEqual(await extentCounts(scene, kept), [2])
})

test('an extent that cannot be trimmed holds up no merge, and is retried', TIMEOUT, async () => {
  await using scene = await Scene.open()
  const [bad, good] = [await scene.topic(), await scene.topic()]
  await fill(scene, 10, bad)
  await scene.apply('gather')
  await deleteBefore(await scene.log(bad), 8)
  await denyPresentObjects(scene)
  await fill(scene, 3, good)
  const upkeep = new Upkeep(scene.broker, Date.now, Date.now, [new Merge(scene.broker)])
  await using _ = { [Symbol.asyncDispose]: () => upkeep.close() }
  await assert.rejects(upkeep.catchUp(), /refuses/)
  assert.deepEqual(await extentCounts(scene, good), [1])
  scene.storage.bucket.heal()
  await upkeep.catchUp()
  assert.equal((await scene.extents(bad))[0].baseOffset, 7)
})

test('an outage of the bucket ends a job after a few GETs', TIMEOUT, async () => {
  await using scene = await Scene.open()
  await fill(scene, 30, await scene.topic())
  const { bucket } = scene.storage
  bucket.fail(RECORD_GETS)
  await assert.rejects(scene.apply('gather'), /refuses/)
  // Eight GETs are in flight, and each may need a probe.
  assert.ok(bucket.count(RECORD_GETS) <= 16, `${bucket.count(RECORD_GETS)} GETs`)
})

test('a partition whose commit is refused stays behind alone', TIMEOUT, async () => {
  await using scene = await Scene.open()
  const bad = await scene.topic()
  await fill(scene, 3, bad)
  for (const code of ['CONFLICT', 'INVALID_REQUEST'] as const) {
    const good = await Promise.all(Array.from({ length: 7 }, () => scene.topic()))
    await fill(scene, 3, ...good)
    let commits = 0
    const broker = beforeEachCommit(scene, ({ expectedEpochs }) => {
      commits++
      if (expectedEpochs.every(one => one.topicPartition.topicId !== bad.topicId)) return
      throw new MetastoreError(code, 'refused')
    })
    const failure = await scene.apply('merge', broker).catch(error => error.code)
    assert.equal(failure, code === 'CONFLICT' ? undefined : code)
    assert.deepEqual(await extentCounts(scene, bad, ...good), [3, 1, 1, 1, 1, 1, 1, 1])
    assert.equal(commits, 1 + 2 * Math.log2(8))
    for (const topic of [bad, ...good]) await scene.expectWhole(topic)
  }
})

test('a commit whose records were all deleted meanwhile is not halved', TIMEOUT, async () => {
  await using scene = await Scene.open()
  const topic = await scene.topic(4)
  await fill(scene, 3, topic)
  let commits = 0
  const broker = beforeEachCommit(scene, async () => {
    commits++
    for (let i = 0; i < 4; i++) await deleteBefore(await scene.log(topic, i), 3)
  })
  await scene.apply('merge', broker)
  assert.equal(commits, 1)
})
