/**
 * Goal: a rehearsal with this release leaves a production broker of 0.6.0 able to restore, collect
 * garbage and retire. A broker of this release also restores beside a newer cluster.
 * Method: the real 0.6.0 and this release over one bucket.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { sealed } from '../../../test/codec/refuses-file.ts'
import { brokerOf, COMMITS, releaseOf } from '../../../test/releases/release-builds.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { TestBucket } from '../../../test/support/test-bucket.ts'
import { Broker } from '../../src/index.ts'

const directory = await temporaryDirectory()
after(() => rm(directory, { recursive: true }))

function placeIn(objectStore: TestBucket) {
  const dataDir = join(directory, randomUUID())
  const garbage = { garbageDelayMs: 0, garbageIntervalMs: null }
  return { dataDir, objectStore, shards: 1, workers: 1, durability: 'os', ...garbage } as const
}

async function valuesOf(broker: Broker): Promise<unknown[]> {
  return (await broker.records('orders', { encoding: 'utf8' })).map(({ value }) => value)
}

test('after a rehearsal, 0.6.0 still restores, collects garbage and retires', async t => {
  const OldStore = (await releaseOf(COMMITS['0.6.0']))?.Metastore
  const OldBroker = (await brokerOf(COMMITS['0.6.0']))?.Broker as typeof Broker | undefined
  if (!OldStore || !OldBroker) return t.skip('the checkout lacks the commit')
  const bucket = new TestBucket()
  const metastore = placeIn(bucket)
  await using production = await OldBroker.start({ metastore })
  await production.produce('orders', [{ value: 'tea' }])
  await production.store.flush()
  const { clusterId } = production.store
  const from = { clusterId }

  await using rehearsal = await Broker.restore({ metastore: placeIn(bucket), from })
  await rehearsal.produce('orders', [{ value: 'only a trial' }])
  // A compaction raises the format first, if it may.
  await rehearsal.store.compact()
  const { dataFormat, dataFormatHolders, clusterId: rehearsalId } = await rehearsal.store.status()
  const holder = { name: `cluster ${clusterId}`, clusterId, version: '0.6.0', dataFormatMax: 3 }
  assert.deepEqual([dataFormat, dataFormatHolders], [3, [holder]])

  assert.equal((await OldStore.clusters(metastore)).length, 2)
  assert.deepEqual((await production.store.collectGarbage()).relatives, [rehearsalId])
  await using restored = await OldBroker.restore({ metastore: placeIn(bucket), from })
  assert.deepEqual(await valuesOf(restored), ['tea'])
  await rehearsal.close()
  await restored.store.flush()
  assert.deepEqual(await OldStore.retire(metastore, rehearsalId), [restored.store.clusterId])
  assert.equal((await production.store.collectGarbage()).objects, 1)
  assert.deepEqual(await valuesOf(production), ['tea'])
})

test('a broker restores without a gap beside a cluster of a newer format', async () => {
  const bucket = new TestBucket()
  await using production = await Broker.start({ metastore: placeIn(bucket) })
  await production.produce('orders', [{ value: 'tea' }])
  const newer = sealed({ format: 'waymark-cluster', version: 1, dataFormat: 99 })
  await bucket.put(`cluster/${randomUUID()}/cluster.json`, newer)
  const from = { clusterId: production.store.clusterId }
  await using restored = await Broker.restore({ metastore: placeIn(bucket), from })
  assert.deepEqual([await valuesOf(restored), restored.restored?.gaps], [['tea'], []])
})
