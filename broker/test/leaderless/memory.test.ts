/**
 * Goal: a LeaderlessLog keeps its limits of memory under any load, and close() frees all of it.
 * Method: the bucket is a directory, so the process holds only what the log and the store hold.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { after, before, test } from 'node:test'
import { expectGrowthAtMost, heldMib } from '../../../test/support/held-memory.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { until } from '../../../test/support/until.ts'
import {
  atSequence,
  holdAppends,
  type LogKit,
  newTopic,
  oneOfEachShard,
  openKit,
  outcomeOf,
  sized,
} from './log-kit.ts'

const MIB = 2 ** 20
const LIMITS = { bufferBytesMax: 16 * MIB, cacheBytesMax: 8 * MIB, objectBytesMax: MIB }
const BATCH = sized('a', MIB / 16)

let kit: LogKit
let directory: string
before(async () => {
  directory = await temporaryDirectory()
  kit = await openKit({ objectStore: `file:${directory}`, memtableBytesMax: MIB })
  await using log = kit.newLog()
  await log.produce(newTopic()[0], BATCH)
})
after(async () => {
  await kit[Symbol.asyncDispose]()
  await rm(directory, { recursive: true })
})

/** Lets each transfer wait for `step`. A mock would keep their bytes. */
function around(method: 'put' | 'get', step: () => Promise<unknown>): Disposable {
  const { objects } = kit.store
  const real = objects[method]
  Reflect.set(objects, method, (...call: unknown[]) =>
    step().then(() => Reflect.apply(real, objects, call)),
  )
  return { [Symbol.dispose]: () => void Reflect.deleteProperty(objects, method) }
}

test('ten times the load that the bucket takes stays within the limits, and close() frees them', async t => {
  const idle = await heldMib()
  const log = kit.newLog(LIMITS)
  const [tp] = newTopic()
  const uploads: (() => void)[] = []
  // Commits keep the order of the objects, so the gate must release the oldest one. Ids may come in
  // another order when the store lets the event loop turn.
  const ids = await kit.store.preregisterObjects(tp, 200)
  t.mock.method(kit.store, 'newObjectId', async () => ids.shift())
  using gate = around('put', () => new Promise<void>(go => uploads.push(go)))
  let stored = 0
  for (let round = 0; round < 30; round++) {
    for (let i = 0; i < 160; i++) {
      void log.produce(tp, BATCH).then(({ errorCode }) => errorCode === 0 && stored++)
    }
    const before = stored
    await until(() => uploads.length > 0)
    uploads.shift()?.()
    await until(() => stored > before)
  }
  t.diagnostic(`${((await heldMib()) - idle).toFixed(1)} MiB are held after 300 were offered`)
  try {
    await expectGrowthAtMost(24, idle)
  } finally {
    gate[Symbol.dispose]()
    for (const go of uploads.splice(0)) go()
  }
  await log.close()
  await expectGrowthAtMost(3, idle)
  assert.equal((await kit.store.getOffsets(tp)).nextOffset, stored)
  // The log was still reachable.
  await log.close()
})

test('ready() prevents refusals, and backlogs and a round have bounded memory', async t => {
  const idle = await heldMib()
  await using writer = kit.newLog(LIMITS)
  const topic = newTopic(16)
  const producing = []
  for (let i = 0; i < 160 * 16; i++) {
    await writer.ready(topic[i % 16])
    producing.push(writer.produce(topic[i % 16], BATCH))
  }
  assert.ok((await Promise.all(producing)).every(({ errorCode }) => errorCode === 0))
  await writer.close()
  await using log = kit.newLog(LIMITS)
  // The store frees its spare buffers after a second.
  await expectGrowthAtMost(8, idle)
  let [most, gets] = [0, 0]
  const measure = async (): Promise<void> => {
    const held = (await heldMib()) - idle
    most = Math.max(most, held)
  }
  {
    using _ = around('get', async () => ++gets % 100 === 1 && measure())
    await Promise.all(
      topic.map(async topicPartition => {
        const [{ records }] = await log.fetch([{ topicPartition, offset: 0 }])
        assert.ok(records.length > 0)
      }),
    )
    t.diagnostic(`${most.toFixed(1)} MiB for 16 backlogs of 10 MiB`)
    assert.ok(gets > 100 && most < 48, `${most} MiB`)
  }
  using _ = around('put', measure)
  const { writtenBytes, errors } = await log.maintain([{ topicId: topic[0].topicId }])
  t.diagnostic(`${most.toFixed(1)} MiB for a round that copies 160 MiB`)
  assert.deepEqual(errors, [])
  assert.ok(writtenBytes > 150 * MIB && most < 100, `${most} MiB for ${writtenBytes} bytes`)
})

test('more batches than one write takes are stored, and more extents are merged', async () => {
  await using log = kit.newLog()
  const topic = newTopic(12_000)
  for (const sequence of [0, 1]) {
    const batch = atSequence(sequence, 'a')
    const outcomes = await Promise.all(topic.map(tp => outcomeOf(log.produce(tp, batch))))
    assert.deepEqual(new Set(outcomes), new Set([sequence]))
  }
  const { rewrittenExtents, errors } = await log.maintain([{ topicId: topic[0].topicId }])
  assert.deepEqual([rewrittenExtents, errors], [24_000, []])
})

test("a stuck shard keeps none of the other shards' bytes of its shared objects", async () => {
  const objectStore = `file:${directory}/shared`
  await using own = await openKit({
    objectStore,
    memtableBytesMax: MIB,
    shards: 2,
    sharedObjects: true,
  })
  await using log = own.newLog(LIMITS)
  const [stuck, other] = oneOfEachShard(own.store)
  await own.store.newSharedObjectId([stuck, other])
  const idle = await heldMib()
  const [large, waiting] = [sized('a', 1_000_000), [] as Promise<unknown>[]]
  {
    using _ = holdAppends(own.store, 0)
    for (let i = 0; i < 100; i++) {
      waiting.push(outcomeOf(log.produce(stuck, atSequence(i, 'a'))))
      assert.equal(await outcomeOf(log.produce(other, large)), i)
    }
    await expectGrowthAtMost(16, idle)
  }
  assert.deepEqual(await Promise.all(waiting), [...waiting.keys()])
})
