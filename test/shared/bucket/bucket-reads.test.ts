/**
 * Goal: an object that is too large takes no memory, one under another's key is refused, and the
 * pointer of a live cluster is followed while it moves. Method: a bucket in memory that counts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { committedKey, leaseKey, manifestKey } from '../../../src/codec/bucket/bucket-layout.ts'
import * as objects from '../../../src/codec/bucket/bucket-objects.ts'
import { encodeCheckpoint } from '../../../src/codec/bucket/checkpoint-file.ts'
import { CLUSTER_SHARDS_MAX, encodeCluster } from '../../../src/codec/bucket/cluster-file.ts'
import { encodeCommitted } from '../../../src/codec/bucket/committed-pointer.ts'
import { encodeLease } from '../../../src/codec/bucket/lease-file.ts'
import { encodeManifest, type Manifest, manifestName } from '../../../src/codec/bucket/manifest.ts'
import { encodeTail } from '../../../src/codec/bucket/tail.ts'
import { readCommitted, readObject } from '../../../src/shared/bucket/bucket-reads.ts'
import { BucketAccess } from '../../../src/workers/io/bucket-access.ts'
import { TestBucket } from '../../support/test-bucket.ts'

const SHARD = '11111111-2222-4333-8444-555555555555'
const NUMBER = Number.MAX_SAFE_INTEGER

const store = new TestBucket()
const bucket = new BucketAccess(store, 5_000)

async function putManifest(version: number, before: Manifest | null): Promise<Manifest> {
  const manifest: Manifest = {
    ...{ clusterId: SHARD, shard: SHARD, epoch: 1, version },
    parent: before && manifestName(before),
    ...{ lastSequence: version, lastIndex: version, nextTableId: 1, createdAt: 1 },
    ...{ compactionCursors: [], tables: [] },
  }
  await store.put(manifestKey(manifest), encodeManifest(manifest))
  return manifest
}

test('of an object that is too large no more is read than its kind may have', async () => {
  for (const kind of [objects.CLUSTER_OBJECT, objects.MANIFEST_OBJECT]) {
    await store.put('large', new Uint8Array(kind.bytesMax + 1_000_000))
    store.calls.length = 0
    await assert.rejects(readObject(bucket, kind as objects.ObjectKind<unknown>, 'large'), {
      code: 'CORRUPTION',
      message: `large is larger than ${kind.bytesMax} bytes`,
    })
    const sizes = store.calls.map(({ sizeBytes = 0 }) => sizeBytes)
    assert.equal(Math.max(...sizes), kind.bytesMax + 1)
  }
  await store.delete(['large'])
})

test('the largest cluster, checkpoint and tail object are within their limits', () => {
  const uuids = Array.from({ length: CLUSTER_SHARDS_MAX }, () => SHARD)
  const founders = Array.from({ length: 1000 }, () => 2 ** 31)
  encodeCluster({ clusterId: SHARD, hashing: 'murmur2', shards: uuids, createdAt: 1, founders })
  const manifest = { shard: SHARD, epoch: NUMBER, version: NUMBER }
  const shards = uuids.map(shard => ({ shard, sequence: NUMBER, manifest }))
  const [name, createdAt, expiresAt] = ['x'.repeat(128), NUMBER, NUMBER]
  encodeCheckpoint({ name, clusterId: SHARD, createdAt, expiresAt, shards })
  const tail = { shard: SHARD, epoch: NUMBER, first: NUMBER, last: NUMBER - 1 }
  const empty = encodeTail({ ...tail, clusterId: SHARD, createdAt, batches: [] }, 'none')
  assert.ok(empty.length + 64 * 1024 * 1024 < objects.TAIL_OBJECT.bytesMax)
})

test('an object under the key of another one is refused by both names', async () => {
  const lease = { readerId: SHARD, shard: SHARD, expiresAt: 1, manifest: null }
  const other = leaseKey(SHARD, '11111111-2222-4333-8444-666666666666')
  await store.put(other, encodeLease(lease))
  await assert.rejects(readObject(bucket, objects.LEASE_OBJECT, other), {
    code: 'CORRUPTION',
    message: `${other} has the contents of ${leaseKey(SHARD, SHARD)}`,
  })
})

test('the pointer is followed while it moves, and what stays missing is CORRUPTION', async () => {
  const pointer = committedKey(SHARD)
  assert.equal(await readCommitted(bucket, SHARD, undefined), null)
  const first = await putManifest(1, null)
  assert.equal(await readCommitted(bucket, SHARD, undefined), null)
  await store.put(pointer, encodeCommitted(first))
  assert.deepEqual(await readCommitted(bucket, SHARD, undefined), first)
  assert.equal(await readCommitted(bucket, SHARD, first), null)

  // The source flushes and collects between the two reads.
  const second = await putManifest(2, first)
  store.intercept({ method: 'get', key: manifestKey(first) }, async () => {
    await store.put(pointer, encodeCommitted(second))
    await store.delete([manifestKey(first)])
  })
  assert.deepEqual(await readCommitted(bucket, SHARD, undefined), second)

  await store.delete([pointer])
  const lost = { code: 'CORRUPTION', message: `${pointer} is not in the bucket` }
  await assert.rejects(readCommitted(bucket, SHARD, undefined), lost)
  await assert.rejects(readCommitted(bucket, SHARD, second), lost)
  // The pointer is put just after it was looked for.
  store.intercept({ method: 'get', key: manifestKey(second) }, () =>
    store.put(pointer, encodeCommitted(second)),
  )
  assert.deepEqual(await readCommitted(bucket, SHARD, undefined), second)

  await store.delete([manifestKey(second)])
  const gone = { code: 'CORRUPTION', message: `${manifestKey(second)} is not in the bucket` }
  await assert.rejects(readCommitted(bucket, SHARD, undefined), gone)
})
