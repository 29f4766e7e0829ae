/**
 * Goal: callers' objects leave room for the flush that lets garbage collection delete them.
 * Method: a directory on a disk whose figures the test sets, or computes from its files.
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Metastore, type ObjectStore } from '../../../../src/index.ts'
import { DirectorySpace } from '../../../../src/shared/bucket/stores/directory-space.ts'
import { clock } from '../../../../src/shared/clock.ts'
import type { DiskFigures } from '../../../../src/shared/system/free-space.ts'
import { smallBucket } from '../../../support/small-bucket.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const [KIB, MIB, GIB] = [2 ** 10, 2 ** 20, 2 ** 30]
const TP = { topicId: '33333333-3333-4333-8333-333333333333', partition: 0 }

function disk(blocks: number, bavail: number, files = 0, ffree = 0): DiskFigures {
  return { bsize: 1, blocks, bavail, files, ffree }
}

function admits(figures: DiskFigures, sizeBytes: number): boolean {
  try {
    new DirectorySpace('', () => figures).expectRoom(sizeBytes)
    return true
  } catch (error) {
    assert.equal((error as NodeJS.ErrnoException).code, 'ENOSPC')
    return false
  }
}

/** A bucket on a disk of this size. */
async function onDisk(t: TestContext, sizeBytes: number) {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  return { directory, ...(await smallBucket(join(directory, 'bucket'), sizeBytes)) }
}

test('the reserve grows with the disk, within bounds', () => {
  const reserves = [
    [8 * MIB, 2 * MIB],
    [256 * MIB, 16 * MIB],
    [4 * GIB, 64 * MIB],
    [1024 * GIB, 256 * MIB],
  ]
  for (const [total, reserve] of reserves) {
    const figures = disk(total, reserve + 100)
    assert.deepEqual([admits(figures, 100), admits(figures, 101)], [true, false], `${total}`)
  }
  const withInodes = (ffree: number): boolean => admits(disk(GIB, GIB, 65_536, ffree), 1)
  assert.deepEqual([withInodes(1025), withInodes(1024)], [true, false])
  assert.ok(admits(disk(0, 0), 1), 'a file system without figures')
  new DirectorySpace('', () => assert.fail('no statfs')).expectRoom(1)
})

test('a disk with ample space is rarely measured', t => {
  t.mock.method(clock, 'monotonicMs', () => 0)
  const measure = t.mock.fn(() => disk(100 * GIB, 50 * GIB))
  const space = new DirectorySpace('', measure)
  for (let i = 0; i < 100; i++) space.expectRoom(MIB)
  assert.equal(measure.mock.callCount(), 2)
})

test('concurrent puts leave the reserve free, and metadata may use it', async t => {
  const { bucket, free } = await onDisk(t, 400 * KIB)
  const put = (key: string) => bucket.inner.put(key, new Uint8Array(80 * KIB))
  await put('object/first')
  const outcomes = await Promise.allSettled([...'abcd'].map(name => put(`object/${name}`)))
  assert.ok(free() >= 100 * KIB, `${free()}`)
  const { reason } = outcomes.find(({ status }) => status === 'rejected') as PromiseRejectedResult
  assert.match(reason.message, /ENOSPC.*reserved for metadata/)
  assert.equal(reason.details.isRefusal, true)
  for (let i = 0; free() >= 100 * KIB; i++) await put(`shard/${i}`)
})

/** Fills the bucket with ever smaller objects, and drops their extents. */
async function fillAndDrop(store: Metastore): Promise<void> {
  let offset = 0
  for (const sizeBytes of [64 * KIB, 4 * KIB, 256]) {
    for (; ; offset++) {
      const [objectId] = await store.preregisterObjects(TP, 1)
      const putting = store.objects.put(objectId, new Uint8Array(sizeBytes))
      if (
        await putting.then(
          () => false,
          () => true,
        )
      )
        break
      const range = { baseOffset: offset, lastOffset: offset, maxTimestamp: 1, position: 0 }
      const extents = [{ topicPartition: TP, ...range, sizeBytes }]
      await store.addObjects({
        objects: [{ objectId, footerPosition: sizeBytes, sizeBytes, extents }],
        terms: [{ topicPartition: TP, terms: [{ term: 1, startOffset: offset }] }],
      })
    }
  }
  await store.setStartOffset(TP, offset)
}

function open(directory: string, objectStore: ObjectStore): Promise<Metastore> {
  return Metastore.open({
    ...{ dataDir: join(directory, 'data'), objectStore, shards: 1, workers: 1, durability: 'os' },
    ...{ garbageDelayMs: 0, garbageIntervalMs: null, tailIntervalMs: null },
  })
}

test('a bucket that objects have filled is emptied, also if it then takes no put', async t => {
  const { directory, free, bucket } = await onDisk(t, 400 * KIB)
  await using store = await open(directory, bucket)
  await fillAndDrop(store)
  assert.ok(free() < 101 * KIB, `${free()}`)
  await store.flush()
  bucket.fail({ method: 'put' })
  await store.collectGarbage()
  assert.deepEqual(await bucket.storedKeys('object/'), [])
})

test('the reserve is counted in frsize, where that differs from bsize', () => {
  const figures = { ...disk(GIB, 17 * MIB), bsize: 256, frsize: 1 }
  assert.deepEqual([admits(figures, MIB), admits(figures, MIB + 1)], [true, false])
})
