/**
 * Goal: maintain() reads a small upload once for all shards that it leads, and they still fail alone.
 * Method: count the GETs of a round. The first round learns the sizes of the uploads.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { RECORD_GETS } from '../../../test/support/test-bucket.ts'
import { NOW, oneOfEachShard, openKit, readAll, sized } from './log-kit.ts'

const UPLOADS = 5

async function newScene(t: TestContext, valueBytes: number) {
  const kit = await openKit({ shards: 3, sharedObjects: true })
  const log = kit.newLog({ cacheBytesMax: 0 })
  const member = kit.newLog()
  t.after(async () => {
    await Promise.all([log.close(), member.close()])
    await kit[Symbol.asyncDispose]()
  })
  const { store, bucket } = kit
  /** A new topic has no results of earlier rounds, whose GETs would count too. */
  const play = async () => {
    const tps = oneOfEachShard(store)
    for (let i = 0; i < UPLOADS; i++) {
      const objectId = await store.newSharedObjectId(tps)
      const bodies = tps.map(() => sized(`w${i}`, valueBytes))
      const [{ length: sizeBytes }] = bodies
      await store.objects.put(objectId, bodies)
      const batches = tps.map((topicPartition, k) => {
        return {
          topicPartition,
          recordCount: 1,
          position: k * sizeBytes,
          sizeBytes,
          maxTimestamp: NOW,
        }
      })
      await store.append({ objectId, sizeBytes: tps.length * sizeBytes, batches })
    }
    const before = bucket.count(RECORD_GETS)
    const report = await member.maintain([{ topicId: tps[0].topicId }])
    const gets = bucket.count(RECORD_GETS) - before
    for (const tp of tps) assert.equal(await readAll(log, tp), '0:w0 1:w1 2:w2 3:w3 4:w4')
    const extents = await Promise.all(tps.map(async tp => (await store.getSize(tp)).extentCount))
    return { ...report, gets, extents }
  }
  assert.equal((await play()).gets, 3 * UPLOADS)
  return { store, play }
}

test('light shards share one GET of each upload, and get an object each', async t => {
  const { play } = await newScene(t, 1000)
  const { gets, writtenObjects, extents, errors } = await play()
  assert.deepEqual([gets, writtenObjects, extents, errors], [UPLOADS, 3, [1, 1, 1], []])
})

test('heavy shards stay apart', async t => {
  const { play } = await newScene(t, 130 * 1024)
  assert.equal((await play()).gets, 3 * UPLOADS)
})

test('a shard that fails, or loses its leader, stops no other', async t => {
  const { store, play } = await newScene(t, 1000)
  const [leaderOf, getLevelingInfo] = [
    store.leaderOf.bind(store),
    store.getLevelingInfo.bind(store),
  ]
  const failing: typeof getLevelingInfo = async (specs, options) => {
    const shards = specs.map(({ topicPartition }) => store.shardOf(topicPartition))
    if (shards.includes(1)) throw new Error('shard 1 is down')
    // The runs of shard 0 are planned by now.
    if (shards.includes(2)) {
      t.mock.method(store, 'leaderOf', (shard: number) =>
        shard === 0 ? undefined : leaderOf(shard),
      )
    }
    return await getLevelingInfo(specs, options)
  }
  t.mock.method(store, 'getLevelingInfo', failing)
  const { extents, errors } = await play()
  assert.deepEqual([extents, String(errors)], [[UPLOADS, UPLOADS, 1], 'Error: shard 1 is down'])
})
