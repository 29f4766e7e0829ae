/**
 * Goal: every call that waits for the bucket gets past a request that hangs, on the main thread and
 * on the I/O threads.
 * Method: a store of the caller's, and an S3, that never answer one request of each kind.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Metastore, ReadReplica } from '../../src/index.ts'
import { IoPool } from '../../src/main/threads/io-pool.ts'
import { MockS3, type Operation } from '../s3/mock-s3.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { type CallFilter, TestBucket } from '../support/test-bucket.ts'

const TP = { topicId: '11111111-1111-4111-8111-111111111111', partition: 0 }
const SMALL = { shards: 1, workers: 1, durability: 'os', tailIntervalMs: 600_000 } as const
const DATA = Uint8Array.of(1, 2, 3)

let directory: string
before(async () => {
  directory = await temporaryDirectory()
})
after(() => rm(directory, { recursive: true }))

async function sumOf(store: Metastore, metric: string): Promise<number> {
  const lines = (await store.metrics()).split('\n').filter(line => line.startsWith(metric))
  assert.ok(lines.length > 0, metric)
  return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

test("objects, tails, flushes and a replica's reads get past a request that hangs", async () => {
  const bucket = new TestBucket()
  const dataDir = join(directory, 'own')
  await using store = await Metastore.open({ ...SMALL, dataDir, objectStore: bucket })
  await store.metrics()
  let held = 0
  const past = async <T>(call: () => Promise<T>, ...hanging: CallFilter[]): Promise<T> => {
    const rules = hanging.map(filter => bucket.hold({ ...filter, times: 1 }))
    const calls = hanging.map(filter => bucket.count(filter))
    const result = await call()
    for (const [i, filter] of hanging.entries()) {
      assert.equal(rules[i].count, 1, `${filter.key} was held`)
      assert.ok(bucket.count(filter) >= calls[i] + 2)
    }
    held += hanging.length
    return result
  }
  const notes = store.records('notes')
  const [id] = await store.preregisterObjects(TP, 1)
  await past(() => store.objects.put(id, DATA), { method: 'put', key: 'object/' })
  assert.equal(bucket.count({ key: 'object/' }), 2, 'nothing is read back')
  const reads = [
    { method: 'head', key: 'object/' },
    { method: 'get', key: 'object/' },
  ] as const
  assert.deepEqual(await past(() => store.objects.get(id), ...reads), DATA)

  await notes.put(TP, 'a', DATA)
  await past(() => store.shipTail(), { method: 'put', key: /\/tail\// })
  const puts = [/\.sst$/, /\/manifest\//, /\/committed$/].map(
    key => ({ method: 'put', key }) as const,
  )
  await past(() => store.flush(), ...puts)
  assert.ok((await sumOf(store, 'waymark_bucket_request_repeats_total')) >= held)
  assert.equal(await sumOf(store, 'waymark_bucket_request_failures_total'), 0)

  const { clusterId } = await store.status()
  const options = {
    dataDir: join(directory, 'replica'),
    objectStore: bucket,
    clusterId,
    workers: 1,
  }
  const readOnReplica = async (): Promise<unknown> => {
    await using replica = await ReadReplica.open(options)
    return await replica.records('notes').get(TP, 'a')
  }
  const found = await past(
    readOnReplica,
    { method: 'get', key: /\/committed$/ },
    { method: 'list', key: /\/tail\// },
    { method: 'get', key: /\.sst$/ },
  )
  assert.deepEqual([...(found as Uint8Array)], [...DATA])
})

test('a priority is checked, and reaches the store from an attached thread', async t => {
  const dataDir = join(directory, 'priority')
  await using store = await Metastore.open({ ...SMALL, dataDir, objectStore: new TestBucket() })
  await using attached = await Metastore.attach(store.share())
  const [id] = await store.preregisterObjects(TP, 1)
  const run = t.mock.method(IoPool.prototype, 'run')
  for (const { objects } of [store, attached]) {
    const refused = { code: 'INVALID_REQUEST', message: /priority/ }
    await assert.rejects(objects.put(id, DATA, { priority: 'high' as never }), refused)
    await assert.rejects(objects.get(id, undefined, { priority: 0 as never }), refused)
    run.mock.resetCalls()
    for (const options of [{ priority: 'upkeep' }, { priority: 'backlog' }, {}] as const) {
      await objects.put(id, DATA, options)
      await objects.get(id, undefined, options)
    }
    const priorities = run.mock.calls.flatMap(call => call.arguments[0].priority ?? [])
    const given = ['upkeep', 'backlog'].flatMap(priority => Array(3).fill(priority))
    assert.deepEqual(priorities, [...given, 'write', 'read', 'read'])
  }
})

test('on S3, lent memory has the right bytes after a repeat, and so has the object', async t => {
  const s3 = await MockS3.listen()
  t.after(() => s3.close())
  const place = { dataDir: join(directory, 's3'), objectStore: 's3://bucket', s3: s3.options }
  await using store = await Metastore.open({ ...SMALL, ...place, ioThreads: { max: 1 } })
  const hangs = new Set<Operation>(['put', 'get'])
  s3.quirks.answer = ({ operation, key }) =>
    key.startsWith('object/') && hangs.delete(operation) ? new Promise(() => {}) : undefined
  const bytes = randomBytes(100_000)
  const memory = new Uint8Array(new SharedArrayBuffer(bytes.length))
  memory.set(bytes)
  const [id] = await store.preregisterObjects(TP, 1)
  await store.objects.put(id, memory, { lend: true })
  memory.fill(0)
  await store.objects.get(id, { position: 0, sizeBytes: bytes.length }, { into: memory })
  assert.ok(bytes.equals(memory))
  assert.equal(hangs.size, 0)
  // At the SDK's own limit of 10 s, a put would have been followed by a head.
  assert.ok(
    !s3.calls.some(({ operation, key }) => operation === 'head' && key.startsWith('object/')),
  )
  assert.ok((await sumOf(store, 'waymark_bucket_request_repeats_total')) >= 2)
})
