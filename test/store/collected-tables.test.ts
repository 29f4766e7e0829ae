/**
 * Goal: a reader whose table was rightly collected gets a retryable error; a table that the
 * committed manifest names and that is missing is CORRUPTION.
 * Method: a read that is held at the bucket, and a read replica that has lost its lease.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Metastore, type MetastoreError, ReadReplica } from '../../src/index.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TestBucket } from '../support/test-bucket.ts'

const TP = { topicId: '33333333-3333-4333-8333-333333333333', partition: 0 }
const VALUE = Uint8Array.of(7)
const LOST = { code: 'CORRUPTION', message: /\.sst is not in the bucket/ }

/** A restored store, whose one table has its source's name and is in no cache, and its replica. */
async function cold(t: TestContext) {
  const directory = await temporaryDirectory()
  const bucket = new TestBucket()
  const places = (name: string) => ({ dataDir: join(directory, name), objectStore: bucket })
  const more = { shards: 1, workers: 1, durability: 'os', garbageDelayMs: 0 } as const
  await using source = await Metastore.open({ ...places('source'), ...more })
  await source.records('r').put(TP, 'old', VALUE)
  await source.flush()
  await source.close()
  const from = { clusterId: source.clusterId }
  const store = await Metastore.restore({ ...places('store'), ...more, from })
  await Metastore.retire(places('store'), source.clusterId)
  const { clusterId } = store
  const options = { clusterId, workers: 1, refreshIntervalMs: 3_600_000, leaseMs: 36_000_000 }
  const replica = await ReadReplica.open({ ...places('replica'), ...options })
  t.after(async () => {
    await Promise.all([store.close(), replica.close()])
    await rm(directory, { recursive: true })
  })
  const remove = async (part: string): Promise<void> => {
    const keys = (await bucket.inner.list('')).objects.map(({ key }) => key)
    await bucket.inner.delete(keys.filter(key => key.includes(part)))
  }
  return { bucket, store, replica, remove }
}

test('a read that was parked, and a replica without its lease, may try again', async t => {
  const { bucket, store, replica, remove } = await cold(t)
  await remove('/lease/')
  const held = bucket.hold({ method: 'get', key: /\.sst$/, times: 1 })
  const parked = store
    .records('r')
    .get(TP, 'old')
    .catch(error => error)
  await held.reached()
  await store.records('r').put(TP, 'new', VALUE)
  await store.compact()
  await store.collectGarbage()
  held.end()
  const outcome = await parked
  assert.ok(!(outcome instanceof Error) || (outcome as { retryable?: boolean }).retryable, outcome)
  assert.ok(await store.records('r').get(TP, 'old'))

  // The replica refreshes by itself, and reads again.
  assert.ok(await replica.records('r').get(TP, 'old'))
})

for (const hasSnapshot of [false, true]) {
  for (const isAttached of hasSnapshot ? [false, true] : [true]) {
    const who = `${isAttached ? 'an attached' : 'the main'} thread`
    const how = hasSnapshot ? 'with a snapshot' : 'without a snapshot'
    test(`a parked read of ${who} ${how} may try again, and gets its state`, async t => {
      const { bucket, store, remove } = await cold(t)
      await remove('/lease/')
      await using attached = await Metastore.attach(store.share())
      const records = (isAttached ? attached : store).records('r')
      using snapshot = hasSnapshot ? records.snapshot(TP) : undefined
      const read = () => records.get(TP, 'old', snapshot && { snapshot })
      const held = bucket.hold({ method: 'get', key: /\.sst$/, times: 1 })
      const parked = read().catch((error: MetastoreError) => error)
      await held.reached()
      const [oldTable] = bucket.calls.findLast(({ keys }) => keys[0].endsWith('.sst'))?.keys ?? []
      await store.records('r').put(TP, hasSnapshot ? 'old' : 'new', Uint8Array.of(8))
      await store.compact()
      await store.collectGarbage()
      assert.equal(await bucket.inner.head(oldTable), null)
      held.end()
      const outcome = await parked
      if (outcome instanceof Error) assert.equal(outcome.code, 'UNAVAILABLE')
      else assert.deepEqual([...(outcome ?? [])], [...VALUE])
      assert.deepEqual([...((await read()) ?? [])], [...VALUE])
    })
  }
}

test('a replica that cannot catch up is UNAVAILABLE', async t => {
  const { bucket, store, replica, remove } = await cold(t)
  await remove('/lease/')
  await store.records('r').put(TP, 'new', VALUE)
  await store.compact()
  await store.collectGarbage()
  // The read asks for the pointer first, and then the refresh does.
  bucket.delay(0, { method: 'get', key: /committed$/, times: 1 })
  bucket.fail({ method: 'get', key: /committed$/, times: 1 })
  const behind = { code: 'UNAVAILABLE', retryable: true, message: /reader is behind/ }
  await assert.rejects(replica.records('r').get(TP, 'old'), behind)
})

test('a missing table that the committed manifest names is CORRUPTION', async t => {
  const { store, replica, remove } = await cold(t)
  await remove('/table/')
  await assert.rejects(store.records('r').get(TP, 'old'), LOST)
  await assert.rejects(replica.records('r').get(TP, 'old'), LOST)
  await store.records('r').put(TP, 'new', VALUE)
  await assert.rejects(store.compact(), LOST)
})
