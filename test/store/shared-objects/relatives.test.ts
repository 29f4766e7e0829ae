/**
 * Goal: no cluster deletes a shared object that a relative needs, and none is left in the end.
 * Method: tails are off, and only one shard is flushed, so a copy lacks the other shard's row.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { drop, partitionIn, Site, share, statesOf } from './site.ts'

/** The object is live only in the memtable of the source's shard 1. */
async function unevenCopy(t: TestContext) {
  const site = await Site.of(t)
  const source = await site.open()
  const id = await share(source)
  await drop(source, 0)
  const copy = await site.restore('copy', source)
  assert.deepEqual(await statesOf(copy, id), ['garbage', 'unknown'])
  return { site, source, copy, id }
}

/** Afterwards only the tables of the retired copy know the object. */
async function retiredCopy(t: TestContext) {
  const { site, source, copy, id } = await unevenCopy(t)
  await source.collectGarbage()
  assert.deepEqual(await statesOf(source, id), ['unknown', 'live'])
  await source.compact({ shard: 0 })
  await share(copy, [0], await copy.newObjectId(partitionIn(copy, 0)))
  await copy.compact({ shard: 0 })
  await copy.collectGarbage()
  await source.collectGarbage()
  await site.retire(copy, 'source')
  return { site, source, id, retiredShard: engineOf(copy).cluster.shards[0] }
}

test("a copy releases nothing until its source's retirement is final, and says so", async t => {
  const { site, source, copy, id } = await unevenCopy(t)
  const { heldBy } = await copy.collectGarbage()
  assert.deepEqual(await site.objectIds(), [id])
  const holder = { kind: 'relative', until: null }
  assert.deepEqual(heldBy, [{ ...holder, id: source.clusterId, keepsSharedObjects: true }])
  assert.deepEqual((await source.collectGarbage()).heldBy, [{ ...holder, id: copy.clusterId }])

  await site.retire(source, 'copy')
  const notFinal = site.bucket.fail({ method: 'put', key: /retired/ })
  await assert.rejects(copy.collectGarbage(), /garbage stays/)
  assert.deepEqual(await site.objectIds(), [id])
  notFinal.end()
  await copy.collectGarbage()
  assert.deepEqual(await site.objectIds(), [])
})

test("an unflushed row keeps a retired copy's object", async t => {
  const { site, source, id } = await retiredCopy(t)
  await source.collectGarbage()
  assert.deepEqual(await site.objectIds(), [id])
  await drop(source, 1)
  await source.collectGarbage()
  assert.deepEqual(await site.objectIds(), [])
})

test('a cluster with an elder postpones the shared objects of a retirement', async t => {
  const { site, source, id, retiredShard } = await retiredCopy(t)
  const second = await site.restore('second', source)
  const listings = async (): Promise<number> => {
    site.bucket.calls.length = 0
    await second.collectGarbage()
    assert.deepEqual(await site.objectIds(), [id])
    return site.bucket.count({ method: 'list', key: 'object/' })
  }
  // One listing is for unknown objects. The retirement's search is not repeated.
  assert.deepEqual([await listings(), await listings()], [2, 1])
  const tables = await site.bucket.storedKeys('shard/')
  assert.ok(tables.some(key => key.startsWith(`shard/${retiredShard}/table/`)))
  await site.retire(source, 'second')
  await second.collectGarbage()
  assert.deepEqual(await site.objectIds(), [])
})

test('a stuck object stops no other of a retirement, also in a cluster of format 4', async t => {
  const site = await Site.of(t)
  const held = await site.open('source', { sharedObjects: false })
  await held.close()
  // The source allows format 5, but cannot raise its own.
  const body = (bytes: Uint8Array): boolean => Buffer.from(bytes).includes('"dataFormat":5')
  site.bucket.fail({ method: 'put', key: `cluster/${held.clusterId}/cluster.json`, body })
  const source = await site.open()
  const copy = await site.restore('copy', source)
  const [id] = [await share(copy), await share(copy)]
  await share(copy, [0], await copy.newObjectId(partitionIn(copy, 0)))
  await copy.flush()
  await site.retire(copy, 'source')
  assert.equal((await source.collectGarbage({ dryRun: true })).objects, 3)
  assert.equal((await site.objectIds()).length, 3)
  const stuck = site.bucket.fail({ method: 'delete', key: new RegExp(id) })
  await assert.rejects(source.collectGarbage(), /garbage stays/)
  assert.deepEqual(await site.objectIds(), [id])
  stuck.end()
  assert.equal((await source.collectGarbage()).objects, 1)
  const left = (await site.bucket.storedKeys()).filter(key => /^object|retired|\.sst/.test(key))
  assert.deepEqual([left, source.sharesObjects], [[], false])
})
