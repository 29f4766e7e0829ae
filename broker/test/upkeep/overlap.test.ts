/**
 * Goal: levelling overlaps its jobs within its share of memory, misses no object after a failure,
 * and copies the bytes of many busy partitions once.
 * Method: a small share of memory, so that a few megabytes make many jobs.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nextTurn } from 'waymark/internal'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { until } from '../../../test/support/until.ts'
import { JobQueue } from '../../src/maintenance/job-queue.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import type { Topic } from '../../src/topics/registry.ts'
import { Gather } from '../../src/upkeep/gather.ts'
import { hostOf } from '../../src/upkeep/host.ts'
import { Upkeep } from '../../src/upkeep/upkeep.ts'
import { newBatch } from '../batches.ts'
import { HOUR_MS, Scene, TIMEOUT } from './scene.ts'

const MIB = 1024 * 1024

/** A broker with cold caches and this share for upkeep, of which a usual job takes a quarter. */
function brokerWith(scene: Scene, upkeepBytes: number): BrokerContext {
  const broker = scene.restarted()
  const memory = { ...broker.options.memory, upkeepBytes }
  return { ...broker, options: { ...broker.options, memory } }
}

/** Each object has a batch for each partition. */
async function fill(scene: Scene, partitions: number, objects: number, bytes: number) {
  const topic = await scene.topic(partitions)
  const batchOf = (partition: number): Parameters<Scene['upload']>[0] => [
    topic,
    partition,
    newBatch({ value: Buffer.alloc(bytes), timestamps: [1000] }),
  ]
  for (let i = 0; i < objects; i++) {
    await scene.upload(...Array.from({ length: partitions }, (_, partition) => batchOf(partition)))
  }
  return topic
}

async function extentCountOf(scene: Scene, topic: Topic): Promise<number> {
  return (await scene.extents(topic)).length
}

test('jobs go on beside one whose upload hangs, and its failure is retried', TIMEOUT, async () => {
  await using scene = await Scene.open()
  const topic = await fill(scene, 2, 16, 120_000)
  const broker = brokerWith(scene, 4 * MIB)
  const later = (): number => Date.now() + HOUR_MS
  const upkeep = new Upkeep(broker, later, later, [new Gather(broker)])
  try {
    const { store } = scene
    const { promise: hanging, reject } = withReject()
    store.preregisterObjects = () => {
      Reflect.deleteProperty(store, 'preregisterObjects')
      return hanging
    }
    const pass = upkeep.catchUp()
    // Three of the four jobs leave one extent each.
    await until(async () => (await extentCountOf(scene, topic)) === 3 + 4)
    reject(new Error('no ids'))
    await assert.rejects(pass, /no ids/)
    await upkeep.catchUp()
  } finally {
    await upkeep.close()
  }
  assert.equal(await extentCountOf(scene, topic), 4)
  await scene.expectWhole(topic)
})

function withReject(): { promise: Promise<never>; reject(error: Error): void } {
  let reject = (_: Error): void => {}
  const promise = new Promise<never>((_, fail) => {
    reject = fail
  })
  return { promise, reject }
}

test('overlapping jobs and their uploads stay within the share', TIMEOUT, async () => {
  await using scene = await Scene.open()
  await fill(scene, 2, 24, 120_000)
  const { bucket } = scene.storage
  const putsBefore = bucket.count(RECORD_PUTS)
  const hold = bucket.hold(RECORD_PUTS)
  const broker = brokerWith(scene, 4 * MIB)
  const gathering = scene.apply('gather', broker)
  const heldBytes = (): number => broker.counts.memory.get('upkeep')?.usedBytes() ?? 0
  await until(() => heldBytes() > 1.8 * MIB && bucket.count(RECORD_PUTS) >= putsBefore + 2)
  for (let i = 0; i < 20; i++) await scene.store.status()
  // Two jobs hold their extents, and the rest of the share has room for their copies.
  assert.ok(heldBytes() <= 2 * MIB)
  assert.equal(bucket.count(RECORD_PUTS), putsBefore + 2)
  hold.end()
  await gathering
})

test('jobs of different passes never overlap, and begin in their order', TIMEOUT, async () => {
  await using scene = await Scene.open()
  const jobs = new JobQueue(hostOf(brokerWith(scene, 1024 * MIB)))
  const events: string[] = []
  const workOf = (name: string) => async (): Promise<void> => {
    events.push(name)
    await nextTurn()
    events.push('.')
  }
  const [a, b] = [{}, {}]
  await Promise.all([
    ...[a, a, b, a].map(pass => jobs.run(pass, 'merge', 1, workOf(pass === a ? 'a' : 'b'))),
    jobs.run(a, 'merge', jobs.largeJobBytesMax, workOf('A')),
    ...[0, 1].map(() => jobs.runAlone('compact', workOf('c'))),
  ])
  assert.equal(events.join(''), 'aa..b.a.A.c.c.')
})

test('the bytes of more partitions than a usual job serves are copied once', TIMEOUT, async () => {
  await using scene = await Scene.open()
  // A usual job of 2 MiB would leave extents of 120 kB.
  const topic = await fill(scene, 16, 10, 60_000)
  const broker = brokerWith(scene, 8 * MIB)
  await scene.apply('gather', broker)
  await scene.apply('merge', broker)
  const { gather, merge } = broker.counts.upkeep
  assert.deepEqual([await extentCountOf(scene, topic), merge.writtenBytes], [2, 0])
  assert.ok(gather.writtenBytes > 16 * 10 * 60_000)
  await scene.expectWhole(topic)
})
