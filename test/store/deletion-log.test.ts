/**
 * Goal: a round that deletes users' data says so in one line, also when it fails afterwards.
 * Method: a store without a delay, and a logger that keeps its lines.
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { objectKey } from '../../src/codec/bucket/bucket-layout.ts'
import { Metastore } from '../../src/index.ts'
import { SILENT } from '../../src/main/base/logger.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TestBucket } from '../support/test-bucket.ts'
import { until } from '../support/until.ts'

const TP = { topicId: '33333333-3333-4333-8333-333333333333', partition: 0 }
const NONE = { shard: 0, objects: 0, expiredPreregistrations: 0, checkpoints: 0, uploads: 0 }

async function open(t: TestContext) {
  const [dataDir, bucket] = [await temporaryDirectory(), new TestBucket()]
  const lines: object[] = []
  const info = (details: object, message: string): void => {
    if (message.includes('deleted')) lines.push(details)
  }
  const store = await Metastore.open({
    ...{ dataDir, objectStore: bucket, shards: 1, workers: 1, durability: 'os' },
    ...{ garbageDelayMs: 0, garbageIntervalMs: null, preregistrationTtlMs: 1 },
    logger: { ...SILENT, info },
  })
  t.after(() => store.close().then(() => rm(dataDir, { recursive: true })))
  /** Uploads objects that are never committed, and waits until they are too old. */
  const abandon = async (count: number): Promise<string[]> => {
    const keys = (await store.preregisterObjects(TP, count)).map(id => objectKey(id))
    for (const key of keys) await bucket.inner.put(key, new Uint8Array(9))
    await outlive()
    return keys
  }
  return { store, bucket, lines, abandon }
}

function outlive(): Promise<void> {
  const now = Date.now()
  return until('a millisecond is over', () => Date.now() > now + 2)
}

test('each round counts what it has expired and deleted; other rounds are silent', async t => {
  const { store, lines, abandon } = await open(t)
  await store.checkpoint('brief', { ttlMs: 1 })
  await abandon(3)
  await store.collectGarbage({ dryRun: true })
  assert.deepEqual(lines, [])
  await store.collectGarbage()
  assert.deepEqual(lines.splice(0), [{ ...NONE, expiredPreregistrations: 3, checkpoints: 1 }])
  await store.flush()
  await store.collectGarbage()
  assert.deepEqual(lines.splice(0), [{ ...NONE, objects: 3 }])
  await store.compact()
  assert.ok((await store.collectGarbage()).tables > 0)
  assert.deepEqual(lines, [])
})

test('a round that fails counts what is gone', async t => {
  const { store, bucket, lines, abandon } = await open(t)
  const [held] = await abandon(3)
  await store.collectGarbage()
  await store.flush()
  bucket.fail({ method: 'delete', key: held })
  await assert.rejects(store.collectGarbage(), /garbage stays/)
  assert.deepEqual(lines.slice(1), [{ ...NONE, objects: 2 }])
})
