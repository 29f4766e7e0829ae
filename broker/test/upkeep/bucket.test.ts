/**
 * Goal: the bucket shrinks to about what is alive, and a levelled one is restored and replicated as
 * any other.
 * Method: whole brokers, of which one runs upkeep by its timers. The others move their clocks.
 * @slow
 */
import assert from 'node:assert/strict'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { shardsOf } from '../../src/topics/home.ts'
import { batchBytes } from '../batches.ts'
import { createTopic, deleteRecords, deleteTopic, produce, type Topic } from '../model/calls.ts'
import { Scene as ReplicaScene, read } from '../replica/scene.ts'
import { contentsOf, put, Scene as RestoreScene } from '../restore/scene.ts'
import { openStage } from '../support/kit.ts'
import { until } from '../support/wire-client.ts'
import { connect } from '../testing/support.ts'
import { HOUR_MS, TIMEOUT } from './scene.ts'

/** The files of objects in a directory. Those with several names count once. */
async function filesIn(bucket: string): Promise<{ bytes: number; names: number; files: number }> {
  const folder = join(bucket, 'object')
  const sizes = new Map<number, number>()
  let names = 0
  for (const name of await readdir(folder, { recursive: true })) {
    // Collection deletes files meanwhile.
    const file = await stat(join(folder, name)).catch(() => undefined)
    if (!file?.isFile()) continue
    sizes.set(file.ino, file.size)
    names++
  }
  return { bytes: [...sizes.values()].reduce((a, b) => a + b, 0), names, files: sizes.size }
}

async function objectsOf({ store }: Broker): Promise<{ count: number; bytes: number }> {
  const pages = await Promise.all(shardsOf(store).map(shard => store.listObjects(shard)))
  const objects = pages.flatMap(page => page.objects)
  return { count: objects.length, bytes: objects.reduce((sum, one) => sum + one.sizeBytes, 0) }
}

function batchesFor(topic: Topic, partitions: number, valueBytes: number) {
  const bytes = batchBytes({ value: Buffer.alloc(valueBytes), timestamps: [Date.now()] })
  return Array.from({ length: partitions }, (_, partition) => ({ topic, partition, bytes }))
}

test('a directory shrinks to what is alive, however records were deleted', TIMEOUT, async () => {
  await using stage = await openStage({ shards: 3, garbageDelayMs: 0, garbageIntervalMs: null })
  const bucket = join(stage.directory, 'bucket')
  const broker = await stage.start({
    metastore: stage.metastore({ objectStore: `file:${bucket}` }),
    upkeep: { intervalMs: 50 },
    topics: { expired: { partitions: 3, configs: { 'retention.ms': HOUR_MS } } },
  })
  const client = await stage.connect(broker)
  const [kept, deleted, cut] = [
    await createTopic(client, 'kept', 3),
    await createTopic(client, 'deleted', 3),
    await createTopic(client, 'cut', 1),
  ]
  const rounds = 40
  const expired = { name: 'expired', topicId: '' }
  const old = batchBytes({ value: Buffer.alloc(2000), timestamps: [Date.now() - 2 * HOUR_MS] })
  for (let i = 0; i < rounds; i++) {
    await produce(client, 9, [
      ...batchesFor(kept, 3, 200),
      ...batchesFor(deleted, 3, 4000),
      ...batchesFor(cut, 1, 4000),
      ...batchesFor(expired, 3, 0).map(one => ({ ...one, bytes: old })),
    ])
  }
  const full = await filesIn(bucket)
  assert.ok(full.names > full.files, 'shards share files')
  await until('the objects are gathered', async () => (await objectsOf(broker)).count < rounds)
  await deleteTopic(client, deleted)
  await deleteRecords(client, cut, 0, rounds - 1)
  const aliveBytes = rounds * 3 * 270 + 4070
  assert.ok(full.bytes > 20 * aliveBytes)
  await until('the bucket is below twice what is alive', async () => {
    await broker.store.flush()
    await broker.store.collectGarbage({ dryRun: false })
    return (await filesIn(bucket)).bytes < 2 * aliveBytes
  })
  assert.equal((await broker.records('kept')).length, 3 * rounds)
  assert.equal((await broker.records('cut')).length, 1)
})

test('a broker in memory frees deleted records beside living ones', TIMEOUT, async t => {
  for (const levelling of [undefined, false]) {
    await using broker = await Broker.start(levelling === false ? { upkeep: { levelling } } : {})
    const client = await connect(t, broker)
    const [kept, deleted] = [
      await createTopic(client, 'kept', 1),
      await createTopic(client, 'deleted', 1),
    ]
    for (let i = 0; i < 5; i++) {
      await produce(client, 9, [...batchesFor(kept, 1, 10), ...batchesFor(deleted, 1, 100_000)])
    }
    await broker.advanceTime(HOUR_MS)
    assert.equal((await objectsOf(broker)).count, 5)
    await deleteTopic(client, deleted)
    await broker.advanceTime(0)
    const { bytes } = await objectsOf(broker)
    assert.ok(levelling === false ? bytes > 500_000 : bytes < 1000, `${bytes} bytes`)
    assert.equal((await broker.records('kept')).length, 5)
  }
})

test('a restore adopts only objects of producers, before and after levelling', TIMEOUT, async t => {
  const scene = await RestoreScene.of(t)
  const source = await scene.start({ uploadIntervalMs: 0, topics: { topic: {} } })
  const ship = (): Promise<unknown> =>
    Promise.all(shardsOf(source.store).map(shard => source.store.shipTail({ shard })))
  const expectRestored = async (adopted: number): Promise<void> => {
    const [restored, report] = await scene.restore(source)
    assert.deepEqual(await contentsOf(restored), await contentsOf(source))
    const { leftOut, damaged, gaps } = report
    assert.deepEqual([report.adopted.records, leftOut, damaged, gaps], [adopted, [], [], []])
    await restored.close()
  }
  // More objects than a restore looks at together.
  for (let i = 0; i < 40; i++) await put(source, `first ${i}`)
  await ship()
  await put(source, 'not shipped')
  await source.advanceTime(HOUR_MS)
  assert.equal((await objectsOf(source)).count, 1)
  await expectRestored(1)

  // Now the bucket knows that no object of the run has an extent.
  await ship()
  for (let i = 0; i < 3; i++) await put(source, `second ${i}`)
  await expectRestored(3)
})

test('a replica follows an extent whose object the source has deleted', TIMEOUT, async () => {
  await using scene = await ReplicaScene.start()
  const topic = await scene.topic('topic', 'a', 'b', 'c')
  const replica = await scene.startReplica()
  assert.deepEqual(await read(replica, topic, 3), [])
  const { broker } = scene.source
  const old = await scene.bucket.list('object/')
  await broker.advanceTime(HOUR_MS)
  await scene.ship()
  await scene.bucket.delete(old.objects.map(({ key }) => key))
  assert.deepEqual(await read(replica, topic, 1), [1, 2])
})
