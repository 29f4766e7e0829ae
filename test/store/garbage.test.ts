/**
 * Goal: collection deletes the callers' objects when nothing can refer to them any more, and not
 * before: with flushes, expiries, leases, checkpoints, related clusters and failures of the bucket.
 * It reports unknown objects. It runs by itself, and makes no requests while nothing changes.
 * Method: metastores without a delay, over a bucket that counts requests and fails on demand.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  checkpointKey,
  clusterKey,
  committedKey,
  leaseKey,
  manifestKey,
  objectKey,
  originKey,
  tableKey,
  tablePrefix,
  tailKey,
} from '../../src/codec/bucket/bucket-layout.ts'
import { encodeCheckpoint } from '../../src/codec/bucket/checkpoint-file.ts'
import { decodeCluster } from '../../src/codec/bucket/cluster-file.ts'
import { decodeCommitted } from '../../src/codec/bucket/committed-pointer.ts'
import { encodeLease } from '../../src/codec/bucket/lease-file.ts'
import { decodeManifest, type Manifest } from '../../src/codec/bucket/manifest.ts'
import { decodeOrigin } from '../../src/codec/bucket/origin-file.ts'
import {
  Metastore,
  MetastoreError,
  type MetastoreOptions,
  type TopicPartition,
} from '../../src/index.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TestBucket } from '../support/test-bucket.ts'

const TP: TopicPartition = { topicId: '33333333-3333-4333-8333-333333333333', partition: 0 }
const HOUR_MS = 3_600_000

/** Has unfinished uploads, and reads the metastore's own objects. */
class UploadsBucket extends TestBucket {
  /** Unfinished ones, of tables and the like, and of callers' objects. */
  uploads = { shard: 0, object: 0 }

  async abortUploads(prefix: string, { before, dryRun }: { before: number; dryRun?: boolean }) {
    assert.match(prefix, /^(shard\/[^/]+|object)\/$/)
    assert.ok(before <= Date.now())
    const kind = prefix === 'object/' ? 'object' : 'shard'
    const uploads = this.uploads[kind]
    if (dryRun !== true) this.uploads[kind] = 0
    return { uploads }
  }

  async has(key: string): Promise<boolean> {
    return (await this.head(key)) !== null
  }

  async manifestOf(shard: string): Promise<Manifest> {
    const pointer = await this.get(committedKey(shard))
    assert.ok(pointer !== null)
    const key = manifestKey(decodeCommitted(pointer, 'pointer'))
    const bytes = await this.get(key)
    assert.ok(bytes !== null)
    return decodeManifest(bytes, key)
  }

  async shardOf(store: Metastore): Promise<string> {
    const bytes = await this.get(clusterKey(store.clusterId))
    assert.ok(bytes !== null)
    return decodeCluster(bytes, 'cluster').shards[0]
  }
}

let directory: string
before(async () => {
  directory = await temporaryDirectory()
})
after(() => rm(directory, { recursive: true }))

const open: Metastore[] = []
after(() => Promise.all(open.map(store => store.close())))

function options(bucket: UploadsBucket, more: Partial<MetastoreOptions> = {}): MetastoreOptions {
  return {
    ...{ dataDir: join(directory, randomUUID()), objectStore: bucket, shards: 1, workers: 1 },
    ...{ durability: 'os', garbageDelayMs: 0, garbageIntervalMs: null },
    ...more,
  }
}

async function opened(
  bucket: UploadsBucket,
  more: Partial<MetastoreOptions> = {},
): Promise<Metastore> {
  const store = await Metastore.open(options(bucket, more))
  open.push(store)
  return store
}

async function restored(bucket: UploadsBucket, source: Metastore): Promise<Metastore> {
  const from = { clusterId: source.clusterId }
  const store = await Metastore.restore({ ...options(bucket), from })
  open.push(store)
  return store
}

/** Preregisters and uploads. */
async function uploaded(store: Metastore, bucket: UploadsBucket): Promise<string> {
  const [id] = await store.preregisterObjects(TP, 1)
  await bucket.put(objectKey(id), new Uint8Array(564))
  return id
}

function additionOf(id: string, at: number): Parameters<Metastore['addObjects']>[0] {
  const extent = {
    ...{ topicPartition: TP, baseOffset: at, lastOffset: at },
    ...{ maxTimestamp: 1, position: 0, sizeBytes: 99 },
  }
  return {
    objects: [{ objectId: id, footerPosition: 500, sizeBytes: 564, extents: [extent] }],
    terms: [{ topicPartition: TP, terms: [{ term: 1, startOffset: at }] }],
  }
}

/** The object that holds one offset of the log. */
async function added(store: Metastore, bucket: UploadsBucket, at: number): Promise<string> {
  const id = await uploaded(store, bucket)
  await store.addObjects(additionOf(id, at))
  return id
}

/** An object that is garbage. */
async function dropped(store: Metastore, bucket: UploadsBucket, at: number): Promise<string> {
  const id = await added(store, bucket, at)
  await store.setStartOffset(TP, at + 1)
  return id
}

test('an object without extents goes once that is flushed, and then its row', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket)
  const gone = await dropped(store, bucket, 0)
  const live = await added(store, bucket, 1)
  const young = await uploaded(store, bucket)
  assert.equal((await store.collectGarbage()).objects, 0)
  assert.ok(await bucket.has(objectKey(gone)), 'its row is not flushed')
  await store.flush()
  const counted = await store.collectGarbage({ dryRun: true })
  assert.deepEqual([counted.objects, await bucket.has(objectKey(gone))], [1, true])
  assert.ok(counted.bytes >= 564)
  assert.deepEqual(await store.collectGarbage(), counted)
  assert.equal(await bucket.has(objectKey(gone)), false)
  for (const id of [live, young]) assert.ok(await bucket.has(objectKey(id)))
  assert.equal((await store.collectGarbage()).objects, 0)
  await assert.rejects(store.addObjects(additionOf(gone, 0)), { code: 'CONFLICT' })
  await store.addObjects(additionOf(young, 2))
})

test('within the delay of that flush it stays', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket, { garbageDelayMs: HOUR_MS })
  const id = await dropped(store, bucket, 0)
  await store.flush()
  assert.equal((await store.collectGarbage()).objects, 0)
  assert.ok(await bucket.has(objectKey(id)))
})

test('a preregistration expires, and cannot be committed from then on', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket, { preregistrationTtlMs: 0 })
  const late = await uploaded(store, bucket)
  const early = await added(store, bucket, 0)
  assert.equal((await store.collectGarbage({ dryRun: true })).expiredPreregistrations, 1)
  // In one turn, so that either of them may come first.
  const racing = await uploaded(store, bucket)
  const results = await Promise.allSettled([
    store.addObjects(additionOf(racing, 1)),
    store.collectGarbage(),
  ])
  assert.deepEqual(
    results.map(({ status }) => status),
    ['fulfilled', 'fulfilled'],
  )
  await assert.rejects(store.addObjects(additionOf(late, 2)), { code: 'CONFLICT' })
  await store.flush()
  assert.equal((await store.collectGarbage()).objects, 1)
  assert.equal(await bucket.has(objectKey(late)), false)
  for (const id of [early, racing]) assert.ok(await bucket.has(objectKey(id)))
})

test('more preregistrations than a step takes expire all', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket, { preregistrationTtlMs: 0 })
  await store.preregisterObjects(TP, 5000)
  assert.equal((await store.collectGarbage()).expiredPreregistrations, 5000)
  await store.flush()
  assert.equal((await store.collectGarbage()).objects, 5000)
  assert.equal((await store.collectGarbage()).objects, 0)
})

test('an error of the bucket stops the round and loses nothing', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket)
  const id = await dropped(store, bucket, 0)
  await store.flush()
  const deletes = { method: 'delete', key: 'object/' } as const
  // A refusal: withRetry() does not repeat it.
  const refusal = new MetastoreError('CONFLICT', 'refused by the test')
  bucket.fail(deletes, refusal)
  await assert.rejects(store.collectGarbage(), { code: 'CONFLICT' })
  assert.ok(await bucket.has(objectKey(id)))
  assert.equal((await store.collectGarbage({ dryRun: true })).objects, 1)
  // The object is gone and its row is not: the next round removes the row.
  bucket.heal()
  bucket.fail({ ...deletes, after: true }, refusal)
  await assert.rejects(store.collectGarbage(), { code: 'CONFLICT' })
  assert.equal(await bucket.has(objectKey(id)), false)
  bucket.heal()
  assert.equal((await store.collectGarbage()).objects, 1)
  assert.equal((await store.collectGarbage()).objects, 0)
})

test('a checkpoint keeps its manifest, its tables and the objects of then until it expires', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket)
  const before = await dropped(store, bucket, 0)
  await store.flush()
  const id = await added(store, bucket, 1)
  await store.flush()
  const shard = await bucket.shardOf(store)
  const manifest = await bucket.manifestOf(shard)
  const put = async (expiresAt: number | null): Promise<void> => {
    const checkpoint = {
      ...{ name: 'c', clusterId: store.clusterId, createdAt: 1, expiresAt },
      shards: [{ shard, sequence: manifest.lastSequence, manifest }],
    }
    await bucket.put(checkpointKey(store.clusterId, 'c'), encodeCheckpoint(checkpoint))
  }
  await put(null)
  await store.setStartOffset(TP, 2)
  await store.compact()
  const kept = await store.collectGarbage()
  assert.deepEqual([kept.objects, kept.checkpoints], [1, 0])
  assert.equal(await bucket.has(objectKey(before)), false, 'garbage at the time of the checkpoint')
  for (const key of [objectKey(id), manifestKey(manifest), ...manifest.tables.map(tableKey)]) {
    assert.ok(await bucket.has(key), key)
  }
  await put(1)
  const counted = await store.collectGarbage({ dryRun: true })
  assert.deepEqual(await store.collectGarbage(), counted)
  assert.deepEqual([counted.objects, counted.checkpoints], [1, 1])
  assert.equal(counted.tables, manifest.tables.length)
  for (const key of [objectKey(id), manifestKey(manifest), checkpointKey(store.clusterId, 'c')]) {
    assert.equal(await bucket.has(key), false, key)
  }
})

test('a lease keeps what its reader stands on, and tail objects behind that', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket)
  await added(store, bucket, 0)
  await store.flush()
  const shard = await bucket.shardOf(store)
  const manifest = await bucket.manifestOf(shard)
  const id = await dropped(store, bucket, 1)
  await store.compact()
  const { lastSequence } = await bucket.manifestOf(shard)
  const tail = (first: number, last: number): string => tailKey({ shard, epoch: 1, first, last })
  const tails = [
    tail(1, manifest.lastSequence),
    tail(1, lastSequence),
    tail(1, lastSequence + 1),
    tail(lastSequence + 1, lastSequence + 2),
  ]
  for (const key of tails) await bucket.put(key, new Uint8Array(3))
  const readerId = randomUUID()
  const put = async (expiresAt: number, held: Manifest | null): Promise<void> => {
    const lease = { readerId, shard, expiresAt, manifest: held }
    await bucket.put(leaseKey(shard, readerId), encodeLease(lease))
  }
  const there = async (): Promise<boolean[]> =>
    Promise.all([...tails, manifestKey(manifest), objectKey(id)].map(key => bucket.has(key)))
  await put(Date.now() + HOUR_MS, null)
  const nothing = await store.collectGarbage()
  assert.deepEqual([nothing.objects, nothing.manifests, nothing.tails], [0, 0, 0])
  await put(Date.now() + HOUR_MS, manifest)
  assert.equal((await store.collectGarbage()).tails, 1)
  assert.deepEqual(await there(), [false, true, true, true, true, true])
  await put(1, manifest)
  const counted = await store.collectGarbage({ dryRun: true })
  assert.deepEqual([counted.leases, counted.tails, counted.objects], [1, 1, 2])
  assert.deepEqual(await store.collectGarbage(), counted)
  assert.deepEqual(await there(), [false, false, true, true, false, false])
})

test('relatives keep the objects that another one may refer to', async () => {
  const bucket = new UploadsBucket()
  const source = await opened(bucket)
  const early = await dropped(source, bucket, 0)
  const shared = await added(source, bucket, 1)
  const staying = await added(source, bucket, 2)
  await source.flush()
  const copy = await restored(bucket, source)
  const grandchild = await restored(bucket, copy)
  const origin = originKey(await bucket.shardOf(grandchild))
  const { ancestors } = decodeOrigin((await bucket.get(origin)) ?? new Uint8Array(), origin)
  const { lastSequence } = await bucket.manifestOf(await bucket.shardOf(source))
  assert.deepEqual(ancestors, [
    { shard: await bucket.shardOf(copy), sequence: lastSequence },
    { shard: await bucket.shardOf(source), sequence: lastSequence },
  ])
  // This object was garbage before the histories parted, so it is garbage in all of them.
  assert.equal((await copy.collectGarbage()).objects, 1)
  assert.equal(await bucket.has(objectKey(early)), false)
  await source.setStartOffset(TP, 2)
  await source.flush()
  const own = await dropped(copy, bucket, 3)
  await copy.flush()
  const stores = [source, copy, grandchild]
  for (const store of stores) {
    const { objects, relatives } = await store.collectGarbage()
    const others = stores.filter(other => other !== store).map(({ clusterId }) => clusterId)
    // Each history has a row of the early object.
    assert.deepEqual([objects, relatives], [store === copy ? 0 : 1, others.sort()])
  }
  assert.equal((await grandchild.findByOffset(TP, 1)).objectId, shared)
  for (const id of [shared, staying, own]) assert.ok(await bucket.has(objectKey(id)))
  // Clusters that are gone for good keep no objects.
  await bucket.delete([clusterKey(source.clusterId), clusterKey(grandchild.clusterId)])
  await copy.collectGarbage()
  for (const id of [shared, staying, own]) assert.equal(await bucket.has(objectKey(id)), false)
})

test('a cluster that is no relative keeps nothing', async () => {
  const bucket = new UploadsBucket()
  const other = await opened(bucket)
  await added(other, bucket, 0)
  await other.flush()
  const store = await opened(bucket, { clusterId: randomUUID() })
  const id = await dropped(store, bucket, 0)
  await store.flush()
  assert.equal((await store.collectGarbage()).objects, 1)
  assert.equal(await bucket.has(objectKey(id)), false)
})

test('objects that no cluster of the bucket knows are named and stay', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket, { shards: 3, workers: 2 })
  const other = await opened(bucket, { clusterId: randomUUID() })
  for (let partition = 0; partition < 8; partition++) {
    const [id] = await store.preregisterObjects({ ...TP, partition }, 1)
    await bucket.put(objectKey(id), new Uint8Array(3))
    await uploaded(other, bucket)
  }
  // The bucket has its rows.
  await other.flush()
  const unknown = Array.from({ length: 1003 }, () => randomUUID()).sort()
  for (const id of unknown) await bucket.put(objectKey(id), new Uint8Array(3))
  await bucket.put('object/not-an-id', new Uint8Array(3))
  for (const dryRun of [true, false]) {
    const report = await store.collectGarbage({ dryRun })
    assert.equal(report.unknownObjectCount, 1003)
    assert.deepEqual(report.unknownObjects, unknown.slice(0, 1000))
  }
  for (const id of unknown) assert.ok(await bucket.has(objectKey(id)))
})

test('a directory loses what uploads have left whose process was killed', async () => {
  const root = join(directory, randomUUID())
  const store = await opened(new UploadsBucket(), { objectStore: `file:${root}` })
  const [cluster] = await readdir(join(root, 'cluster'))
  const bytes = await readFile(join(root, clusterKey(cluster)))
  const [shard] = decodeCluster(bytes, 'cluster').shards
  const left = join(root, '.tmp', `${encodeURIComponent(tablePrefix(shard))}x.1-0-00ff`)
  await mkdir(dirname(left), { recursive: true })
  await writeFile(left, 'torn')
  assert.equal((await store.collectGarbage({ dryRun: true })).uploads, 1)
  assert.equal((await store.collectGarbage()).uploads, 1)
  await assert.rejects(readFile(left), { code: 'ENOENT' })
})

test('unfinished uploads of tables and objects are aborted by a store that can', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket)
  bucket.uploads = { shard: 3, object: 2 }
  assert.equal((await store.collectGarbage({ dryRun: true })).uploads, 5)
  assert.equal((await store.collectGarbage()).uploads, 5)
  assert.equal((await store.collectGarbage()).uploads, 0)
})

test('it goes on by itself, and asks nothing of the bucket while nothing happens', async () => {
  const bucket = new UploadsBucket()
  const store = await opened(bucket, { garbageIntervalMs: 5, preregistrationTtlMs: HOUR_MS })
  const gone = await dropped(store, bucket, 0)
  const young = await uploaded(store, bucket)
  await store.flush()
  for (let i = 0; (await bucket.has(objectKey(gone))) && i < 2000; i++) await sleep(5)
  assert.equal(await bucket.has(objectKey(gone)), false)
  // The last rows are flushed, and the last round has seen them.
  await store.flush()
  let [requests, quiet] = [bucket.count(), 0]
  for (let i = 0; quiet < 20 && i < 2000; i++) {
    await sleep(10)
    quiet = requests === bucket.count() ? quiet + 1 : 0
    requests = bucket.count()
  }
  assert.equal(quiet, 20, 'it does not come to rest')
  assert.ok(await bucket.has(objectKey(young)))
})
