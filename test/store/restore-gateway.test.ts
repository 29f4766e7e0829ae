/**
 * Goal: a gateway's 404 during Metastore.restore() is not taken for an absent object.
 * Method: a mock of S3 answers as a gateway without a route, for the first read of each key and
 * the first listing of each prefix.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { Metastore } from '../../src/index.ts'
import { MockS3 } from '../s3/mock-s3.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const TP = { topicId: '33333333-3333-4333-8333-333333333333', partition: 0 }
const KEYS = ['flushed', 'shipped', 'shipped later']

test("a restore waits out a gateway's 404, and has every row", async t => {
  const [directory, mock] = [await temporaryDirectory(), await MockS3.listen()]
  t.after(() => Promise.all([mock.close(), rm(directory, { recursive: true })]))
  const options = {
    ...{ objectStore: 's3://bucket', s3: mock.options, ioThreads: { max: 1 } },
    ...({ shards: 1, workers: 1, durability: 'os' } as const),
  }
  await using source = await Metastore.open({ ...options, dataDir: join(directory, 'source') })
  for (const key of KEYS) {
    await source.records('r').put(TP, key, Uint8Array.of(1))
    await (key === 'flushed' ? source.flush() : source.shipTail())
  }
  // The bucket as a crash would leave it.
  const left = [...mock.objects]
  await source.close()
  mock.objects.clear()
  for (const [key, object] of left) mock.objects.set(key, object)

  const refused = new Set<string>()
  mock.quirks.answer = ({ operation, key, query }) => {
    const what = `${operation} ${key}${query.get('prefix') ?? ''}`
    if (!['get', 'head', 'list'].includes(operation) || refused.has(what)) return undefined
    refused.add(what)
    return { status: 404 }
  }
  const [dataDir, from] = [join(directory, 'restored'), { clusterId: source.clusterId }]
  await using restored = await Metastore.restore({ ...options, dataDir, from })
  assert.deepEqual(await restored.records('r').hasMany(TP, KEYS), [true, true, true])
  for (const part of ['cluster.json', '/committed', '/manifest/', '/tail/', '/table/']) {
    assert.ok([...refused].join().includes(part), `no read of ${part} has met the gateway`)
  }
})
