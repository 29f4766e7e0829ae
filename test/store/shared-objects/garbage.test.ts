/**
 * Goal: a shared object goes when its last shard is done with it, and never before.
 * Method: a store of one node, whose shards drop their extents at different times.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetastoreError } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { ObjectHolds } from '../../../src/main/storage/object-holds.ts'
import { clock } from '../../../src/shared/clock.ts'
import { until } from '../../support/until.ts'
import { drop, partitionIn, Site, share, statesOf } from './site.ts'

test('the last shard deletes the object, also without the option', async t => {
  const site = await Site.of(t)
  const first = await site.open()
  const id = await share(first)
  await first.close()
  const store = await site.open('source', { sharedObjects: false })
  await drop(store, 0)
  assert.equal((await store.collectGarbage()).objects, 0)
  assert.deepEqual([await site.objectIds(), await statesOf(store, id)], [[id], ['unknown', 'live']])
  await drop(store, 1)
  assert.equal((await store.collectGarbage()).objects, 1)
  assert.deepEqual(
    [await site.objectIds(), await statesOf(store, id)],
    [[], ['unknown', 'unknown']],
  )
})

test('a dry run counts an object once, and releases nothing', async t => {
  const site = await Site.of(t)
  const store = await site.open()
  const id = await share(store)
  for (const shard of [0, 1]) {
    await drop(store, shard)
    assert.equal((await store.collectGarbage({ dryRun: true })).objects, shard)
  }
  assert.deepEqual(await store.getObjectUsage([id]), [{ dataBytes: 20, usedBytes: 0 }])
  assert.deepEqual(await site.objectIds(), [id])
})

test('two shards that ask at the same time leave no object', async t => {
  const site = await Site.of(t)
  const store = await site.open()
  await share(store)
  await drop(store, 0, 1)
  const { unheld } = ObjectHolds.prototype
  let answers = 0
  async function together(this: ObjectHolds, ...args: Parameters<typeof unheld>) {
    const answer = await unheld.apply(this, args)
    answers++
    await until(() => answers === 2)
    return answer
  }
  t.mock.method(ObjectHolds.prototype, 'unheld', together)
  await Promise.all([0, 1].map(shard => engineOf(store).atLeader('collectGarbage', shard)))
  assert.deepEqual(await site.objectIds(), [])
})

test("a checkpoint keeps an object through one shard's garbage row", async t => {
  const site = await Site.of(t)
  const store = await site.open()
  const id = await share(store)
  await drop(store, 0)
  await store.checkpoint('kept')
  await drop(store, 1)
  await store.collectGarbage()
  assert.deepEqual(await statesOf(store, id), ['unknown', 'garbage'])
  assert.deepEqual(await site.objectIds(), [id])
  await store.deleteCheckpoint('kept')
  await store.collectGarbage()
  assert.deepEqual(await site.objectIds(), [])
})

test('a preregistration holds until it expires, and a released row takes no commit', async t => {
  const site = await Site.of(t)
  const store = await site.open('source', { preregistrationTtlMs: 600_000 })
  const tps = [0, 1].map(shard => partitionIn(store, shard))
  const id = await share(store, [1], (await store.preregisterSharedObjects(tps, 1))[0])
  await drop(store, 1)
  await store.collectGarbage()
  assert.deepEqual(await site.objectIds(), [id])
  t.mock.method(clock, 'wallMs', () => Date.now() + 600_001)
  assert.equal((await store.collectGarbage()).expiredPreregistrations, 1)
  await store.flush()
  const stuck = site.bucket.fail({ method: 'delete', key: 'object/' })
  await assert.rejects(store.collectGarbage(), /garbage stays/)
  const range = { baseOffset: 0, lastOffset: 0, maxTimestamp: 1, position: 0, sizeBytes: 9 }
  const extents = [{ topicPartition: tps[0], ...range }]
  const adding = store.addObjects({
    objects: [{ objectId: id, footerPosition: 9, sizeBytes: 9, extents }],
    terms: [{ topicPartition: tps[0], terms: [{ term: 1, startOffset: 0 }] }],
  })
  await assert.rejects(adding, /is not preregistered/)
  await assert.rejects(share(store, [0], id), /is not preregistered/)
  stuck.end()
  await store.collectGarbage()
  assert.deepEqual(await site.objectIds(), [])
})

test('the last row outlives a failed delete, a compaction and a restart', async t => {
  const site = await Site.of(t)
  const store = await site.open()
  const id = await share(store)
  await drop(store, 0, 1)
  const stuck = site.bucket.fail({ method: 'delete', key: 'object/' })
  await assert.rejects(store.collectGarbage(), /garbage stays/)
  assert.deepEqual(await statesOf(store, id), ['garbage', 'unknown'])
  await store.compact()
  await store.close({ abrupt: true })
  stuck.end()
  await (await site.open()).collectGarbage()
  assert.deepEqual(await site.objectIds(), [])
})

test('a silent shard keeps shared objects, and no other garbage', async t => {
  const site = await Site.of(t)
  const store = await site.open()
  const tps = [0, 1].map(shard => partitionIn(store, shard))
  // More than a collector takes at a time, before the ordinary object.
  const ids = await store.preregisterSharedObjects(tps, 1100)
  for (let at = 0; at < ids.length; at += 50) {
    await Promise.all(ids.slice(at, at + 50).map(id => share(store, [0, 1], id)))
  }
  await share(store, [0], await store.newObjectId(tps[0]))
  await drop(store, 0)
  const engine = engineOf(store)
  const { mock } = t.mock.method(engine.clusterShards[1], 'read', async () => {
    throw new MetastoreError('UNAVAILABLE', 'no leader')
  })
  const scan = async (): Promise<void> => {
    while (!((await engine.atLeader('collectGarbage', 0)) as { isDone: boolean }).isDone);
  }
  for (const _ of [1, 2]) await assert.rejects(scan(), /shard 1 did not say .*: no leader/)
  assert.deepEqual(await site.objectIds(), ids)
  // Each scan asks once, and the second only with a short timeout.
  const timeouts = mock.calls.map(call => call.arguments[4]?.timeoutMs)
  assert.deepEqual(timeouts, [10_000, 500])
  assert.equal(mock.calls[0].arguments[3], 'linearizable')
  mock.restore()
  await drop(store, 1)
  await store.collectGarbage()
  assert.deepEqual(
    [await site.objectIds(), await statesOf(store, ids[0])],
    [[], ['unknown', 'unknown']],
  )
})
