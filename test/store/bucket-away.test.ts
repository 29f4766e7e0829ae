/**
 * Goal: while the bucket is not mounted or was emptied, flushes fail and nothing is lost. When it
 * is back, everything is flushed.
 * Method: replaces the bucket of an open store by an empty one, for a long time, and for a few
 * calls at every point of a flush.
 * @slow
 */
import assert from 'node:assert/strict'
import { mkdir, readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import { clusterKey, tableKey } from '../../src/codec/bucket/bucket-layout.ts'
import { CLUSTER_OBJECT } from '../../src/codec/bucket/bucket-objects.ts'
import {
  Metastore,
  type MetastoreOptions,
  type ObjectStore,
  type TopicPartition,
} from '../../src/index.ts'
import { readCommitted, readObject } from '../../src/shared/bucket/bucket-reads.ts'
import { MemoryObjectStore } from '../../src/shared/bucket/stores/memory-object-store.ts'
import { BucketAccess } from '../../src/workers/io/bucket-access.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const TP = { topicId: '0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11', partition: 0 }
const AWAY = { code: 'UNAVAILABLE', message: /is the bucket mounted, or was it emptied/ }

/** A bucket in memory that the test can replace by another one, which is empty at first. */
class ChangingStore implements ObjectStore {
  readonly real: MemoryObjectStore = new MemoryObjectStore()
  #other = new MemoryObjectStore()
  calls = 0
  isAway: (call: number) => boolean = () => false

  put(...args: Parameters<ObjectStore['put']>): ReturnType<ObjectStore['put']> {
    return this.#store.put(...args)
  }
  get(...args: Parameters<ObjectStore['get']>): ReturnType<ObjectStore['get']> {
    return this.#store.get(...args)
  }
  head(...args: Parameters<ObjectStore['head']>): ReturnType<ObjectStore['head']> {
    return this.#store.head(...args)
  }
  list(...args: Parameters<ObjectStore['list']>): ReturnType<ObjectStore['list']> {
    return this.#store.list(...args)
  }
  delete(...args: Parameters<ObjectStore['delete']>): ReturnType<ObjectStore['delete']> {
    return this.#store.delete(...args)
  }
  deleteIfMatch(...args: Parameters<MemoryObjectStore['deleteIfMatch']>) {
    return this.#store.deleteIfMatch(...args)
  }

  async otherKeys(): Promise<string[]> {
    return (await this.#other.list('')).objects.map(({ key }) => key)
  }

  get #store(): MemoryObjectStore {
    return this.isAway(this.calls++) ? this.#other : this.real
  }
}

interface Bucket {
  readonly objectStore: string | ObjectStore
  leave(): Promise<void>
  /**
   * @returns the keys that the other one has. A tail object on its way when the bucket changed may
   * be there: it counts as failed, and its rows are shipped again.
   */
  comeBack(): Promise<string[]>
}

function inMemory(): Bucket {
  const store = new ChangingStore()
  return {
    objectStore: store,
    leave: async () => {
      store.isAway = () => true
    },
    comeBack: async () => {
      store.isAway = () => false
      return (await store.otherKeys()).filter(isNoTail)
    },
  }
}

function inDirectory(): Bucket {
  const [path, real] = [join(directory, 'bucket'), join(directory, 'unmounted')]
  return {
    objectStore: `file:${path}`,
    leave: async () => {
      await rename(path, real)
      await mkdir(path)
    },
    comeBack: async () => {
      const entries = await readdir(path, { recursive: true, withFileTypes: true })
      await rm(path, { recursive: true })
      await rename(real, path)
      const files = entries.filter(entry => entry.isFile())
      return files.map(({ parentPath, name }) => join(parentPath, name)).filter(isNoTail)
    },
  }
}

function isNoTail(key: string): boolean {
  return !key.includes('/tail/')
}

let directory = ''
const opened: Metastore[] = []
beforeEach(async () => {
  directory = await temporaryDirectory()
})
afterEach(async () => {
  for (const store of opened.splice(0)) await store.close()
  await rm(directory, { recursive: true })
})

const options = (objectStore: string | ObjectStore): MetastoreOptions => ({
  ...{ dataDir: join(directory, 'data'), objectStore, workers: 1 },
  ...{ durability: 'os', tailIntervalMs: 20 },
})

async function keysOf(store: Metastore): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of store.records('a').scan(TP)) keys.push(`${Buffer.from(key)}`)
  return keys
}

async function restore(objectStore: string | ObjectStore, id: string): Promise<Metastore> {
  const dataDir = join(directory, 'restored')
  const given = { ...options(objectStore), dataDir, from: { clusterId: id } }
  const restored = await Metastore.restore(given)
  opened.push(restored)
  return restored
}

for (const [name, make] of Object.entries({ 'in memory': inMemory, 'a directory': inDirectory })) {
  test(`${name}: while another bucket is there, no flush is done and nothing is lost`, async () => {
    const bucket = make()
    const store = await Metastore.open({ ...options(bucket.objectStore), shards: 1 })
    opened.push(store)
    const put = (key: string): Promise<void> => store.records('a').put(TP, key, new Uint8Array(10))
    await put('a')
    await store.flush()
    await bucket.leave()
    await assert.rejects(store.flush(), AWAY)
    await put('b')
    await assert.rejects(store.flush(), AWAY)
    assert.ok((await store.status()).recoveryPointMs > 0)
    assert.deepEqual(await bucket.comeBack(), [])
    await put('c')
    await store.flush()
    assert.equal((await store.status()).recoveryPointMs, 0)
    const restored = await restore(bucket.objectStore, store.clusterId)
    assert.deepEqual(await keysOf(restored), ['a', 'b', 'c'])
    await store.close()
    await rm(join(directory, 'data', 'cache'), { recursive: true })
    const again = await Metastore.open(options(bucket.objectStore))
    opened.push(again)
    assert.deepEqual(await keysOf(again), ['a', 'b', 'c'])
  })
}

for (const [which, shards] of Object.entries({ first: 32, later: 1 })) {
  test(`${which} flushes: another bucket for one to three calls costs no row`, async () => {
    const bucket = new ChangingStore()
    const store = await Metastore.open({ ...options(bucket), shards, tailIntervalMs: null })
    opened.push(store)
    let places = 0
    for (let length = 1; length <= 3; length++) {
      // Until the flush ends before the bucket would change.
      for (let [from, isMet] = [0, true]; isMet; from++) {
        await store.records('a').put(placeOf(places++), 'k', new Uint8Array(10))
        bucket.calls = 0
        bucket.isAway = call => call >= from && call < from + length
        // The flusher tries again by itself.
        await store.flush().catch(() => {})
        isMet = bucket.calls > from
        bucket.isAway = () => false
        // An attempt that is under way may have put its table into the other bucket.
        await store.flush().catch(() => store.flush())
        await expectWhole(bucket.real, store.clusterId)
      }
    }
    assert.ok(places > 20, `${places} places`)
    const restored = await restore(bucket, store.clusterId)
    for (let place = 0; place < places; place++) {
      assert.ok(await restored.records('a').get(placeOf(place), 'k'), `place ${place}`)
    }
  })
}

const placeOf = (partition: number): TopicPartition => ({ ...TP, partition })

/** The bucket must have every file that its pointers lead to. */
async function expectWhole(store: ObjectStore, clusterId: string): Promise<void> {
  const bucket = new BucketAccess(store, 5_000)
  const cluster = await readObject(bucket, CLUSTER_OBJECT, clusterKey(clusterId))
  for (const shard of cluster?.shards ?? []) {
    const manifest = await readCommitted(bucket, shard, undefined)
    for (const table of manifest?.tables ?? []) {
      assert.ok(await store.head(tableKey(table)), tableKey(table))
    }
  }
}
