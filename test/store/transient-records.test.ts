/**
 * Goal: flushes and tails leave out the transient records that are deleted, and no others; nobody
 * who was promised a record misses it, and nobody sees an older value of one.
 * Method: one node whose memtable freezes when the test fills it; the bucket's bytes are counted.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { Metastore, type RestoreFrom, type TransientRecords } from '../../src/index.ts'
import { clock } from '../../src/shared/clock.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TABLE_PUTS, TestBucket } from '../support/test-bucket.ts'
import { until } from '../support/until.ts'
import { PLACES } from './cluster/calls.ts'

const [TP] = PLACES
const VALUE_BYTES = 100_000
const value = new Uint8Array(randomBytes(VALUE_BYTES))
const directory = await temporaryDirectory()
after(() => rm(directory, { recursive: true }))

/** Three values fill a memtable. Keys are letters, and are deleted in their order. */
async function start(own: Partial<TransientRecords> = {}, memtableBytesMax = 280_000) {
  const bucket = new TestBucket()
  const elsewhere = () =>
    ({
      ...{ dataDir: join(directory, randomUUID()), objectStore: bucket, workers: 1 },
      ...{ durability: 'os' as const, garbageIntervalMs: null, tailIntervalMs: 3_600_000 },
    }) as const
  const store = await Metastore.open({ ...elsewhere(), shards: 1, memtableBytesMax })
  const records = store.records('k')
  const waits: (() => void)[] = []
  let below = 'a'
  store.addTransientRecords({
    kind: 'k',
    deletedIn: () => [{ topicPartition: TP, gte: 'a', lt: below }],
    whenDeleted: () => {
      // The next timer is the limit of this wait. Only the test is to end it.
      const { setTimeout } = clock
      clock.setTimeout = run => {
        clock.setTimeout = setTimeout
        return setTimeout(run, 3_600_000)
      }
      return new Promise<void>(resolve => waits.push(resolve))
    },
    ...own,
  })
  const keysIn = async (one: Metastore): Promise<string> => {
    let keys = ''
    for await (const { key } of one.records('k').scan(TP)) keys += Buffer.from(key)
    return keys
  }
  return {
    ...{ store, bucket, records, waits },
    async put(keys: string) {
      for (const key of keys) await records.put(TP, key, value)
    },
    async delete(keys: string) {
      for (const key of keys) await records.delete(TP, key)
      below = `${keys.at(-1)}+`
    },
    /** How many values the bucket has in objects with this word in their keys. */
    async values(word: string): Promise<number> {
      const { objects } = await bucket.inner.list('')
      const own = objects.filter(({ key }) => key.includes(word))
      return Math.round(own.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) / VALUE_BYTES)
    },
    keys: () => keysIn(store),
    async restored(at?: RestoreFrom['at']): Promise<string> {
      const from = { clusterId: store.clusterId, ...(at && { at }) }
      await using restored = await Metastore.restore({ ...elsewhere(), from })
      return await keysIn(restored)
    },
    [Symbol.asyncDispose]: () => store.close(),
  }
}

type Scene = Awaited<ReturnType<typeof start>>

/** Freezes a memtable with a, b and c. Its flush waits for `meanwhile`. */
async function flushAfter(scene: Scene, meanwhile: () => Promise<unknown>): Promise<void> {
  await scene.put('abc')
  await until('the flush asks for its wait', () => scene.waits.length === 1)
  await meanwhile()
  scene.waits[0]()
  await until('the flush ends', () => scene.bucket.count({ method: 'put', key: /manifest/ }) > 0)
}

test('a flush waits, and leaves out what later writes have deleted', async () => {
  await using scene = await start()
  await flushAfter(scene, () => scene.delete('ab'))
  assert.deepEqual([await scene.values('.sst'), await scene.keys()], [1, 'c'])
  await scene.store.flush()
  assert.equal(await scene.restored(), 'c')
})

test('a flush may leave out all its rows', async () => {
  await using scene = await start()
  await flushAfter(scene, () => scene.delete('abc'))
  await scene.put('d')
  await scene.store.flush()
  assert.deepEqual([await scene.values('.sst'), await scene.restored()], [1, 'd'])
})

test('a second frozen memtable ends the wait, and so does its limit', async () => {
  await using scene = await start()
  await scene.put('abcdef')
  await until('the first flush', async () => (await scene.values('.sst')) >= 3)
  await using stuck = await start({ whenDeleted: () => new Promise(() => {}) })
  await stuck.put('abc')
  await until('the late flush', async () => (await stuck.values('.sst')) === 3)
})

test('a snapshot keeps its records', async () => {
  await using scene = await start()
  let snapshot: Awaited<ReturnType<typeof scene.records.snapshot>> | undefined
  await flushAfter(scene, async () => {
    snapshot = await scene.records.snapshot(TP)
    await scene.delete('abc')
  })
  await scene.store.flush()
  using held = snapshot as NonNullable<typeof snapshot>
  assert.deepEqual(await scene.records.get(TP, 'a', { snapshot: held }), value)
})

test('a checkpoint has the records that are deleted while it is taken', async () => {
  await using scene = await start()
  const first = scene.bucket.hold({ ...TABLE_PUTS, times: 1 })
  await scene.put('xyz')
  await until(() => scene.waits.length === 1)
  scene.waits[0]()
  await first.reached()
  await scene.put('ab')
  const taking = scene.store.checkpoint('one')
  await until(
    'it has frozen',
    async () => (await scene.store.status()).shards[0].frozenMemtables > 1,
  )
  await scene.delete('ab')
  first.end()
  await taking
  assert.equal(await scene.restored({ checkpoint: 'one' }), 'abxyz')
})

test('a tail leaves out what is deleted', async () => {
  await using scene = await start()
  await scene.put('ab')
  await scene.delete('a')
  await scene.store.shipTail()
  assert.deepEqual([await scene.values('/tail/'), await scene.restored()], [1, 'b'])
})

test('a tail that ends before the delete uncovers no older value', async () => {
  await using scene = await start({}, 32 * 1024 * 1024)
  await scene.put('a')
  await scene.store.flush()
  // These overwrites take two tail objects, and the delete is in the second.
  await scene.put('a'.repeat(50))
  await scene.delete('a')
  await scene.store.shipTail()
  const { objects } = await scene.bucket.inner.list('')
  const tails = objects.map(({ key }) => key).filter(key => key.includes('/tail/'))
  assert.equal(tails.length, 2)
  await scene.bucket.inner.delete(tails.slice(1))
  assert.equal(await scene.restored(), '')
})

test('a function that fails stops no flush, and a bad argument is refused', async () => {
  const fail = (): never => assert.fail('broken')
  await using scene = await start({ deletedIn: fail, whenDeleted: fail })
  await scene.put('abc')
  await until('the flush', async () => (await scene.values('.sst')) === 3)
  const good = { kind: 'k', deletedIn: fail, whenDeleted: fail }
  for (const bad of [undefined, { ...good, kind: 'K' }, { ...good, deletedIn: [] }]) {
    const add = () => scene.store.addTransientRecords(bad as TransientRecords)
    assert.throws(add, { code: 'INVALID_REQUEST', message: /^records/ })
  }
})
