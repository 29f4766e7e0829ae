/**
 * Goal: open() refuses a bucket that does not do what Waymark needs, names what is missing, and
 * leaves nothing behind; a good bucket passes, also with faults and with several nodes at a time.
 * Method: the probe against a mock of S3 with one quirk at a time; then whole stores.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Metastore, type MetastoreOptions } from '../../src/index.ts'
import type { ObjectStore } from '../../src/shared/bucket/object-store.ts'
import { probeBucket, recheckBucket } from '../../src/shared/bucket/probe.ts'
import type { RetryOptions } from '../../src/shared/bucket/retry.ts'
import { MemoryObjectStore } from '../../src/shared/bucket/stores/memory-object-store.ts'
import { S3ObjectStore } from '../../src/shared/bucket/stores/s3/s3-object-store.ts'
import { failure, MockS3, type Quirks, xml } from '../s3/mock-s3.ts'
import { keysOf } from '../shared/bucket/stores/contract.ts'
import { FaultyObjectStore, seededPlan } from '../support/faulty-object-store.ts'
import { freePorts } from '../support/free-ports.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { until } from '../support/until.ts'

const FAST: RetryOptions = { deadlineMs: 30_000, baseDelayMs: 0 }
const TOPIC_ID = '0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11'
const BARE_ETAGS: Quirks = { matches: (given, bare) => given === bare }

async function listen(t: TestContext, quirks: Quirks = {}): Promise<MockS3> {
  const mock = await MockS3.listen(quirks)
  t.after(() => mock.close())
  return mock
}

function storeOf(t: TestContext, mock: MockS3): S3ObjectStore {
  const store = new S3ObjectStore(mock.location)
  t.after(() => store.close())
  return store
}

async function optionsOf(t: TestContext, bucket: MockS3 | ObjectStore): Promise<MetastoreOptions> {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  const place =
    bucket instanceof MockS3
      ? { objectStore: 's3://bucket', s3: bucket.options }
      : { objectStore: bucket }
  return {
    dataDir: join(directory, 'data'),
    shards: 1,
    workers: 1,
    ioThreads: { max: 1 },
    ...place,
  }
}

const rowsOf = (store: Metastore) => store.partition(TOPIC_ID, 0).records('rows')

const wrongAnswers: [service: string, quirks: Quirks, missing: string[]][] = [
  [
    'ignores both conditions',
    { ignores: ['if-match', 'if-none-match'] },
    ['ifNoneMatch', 'wrongMatch'],
  ],
  ['ignores If-None-Match', { ignores: ['if-none-match'] }, ['ifNoneMatch']],
  ['ignores If-Match', { ignores: ['if-match'] }, ['wrongMatch']],
  ['takes no ETag as right', { matches: () => false }, ['ifMatch']],
  ['ignores StartAfter', { ignores: ['start-after'] }, ['list']],
  ['lists by age', { listsByAge: true }, ['list']],
  ['ignores ranges', { ignores: ['range'] }, ['range']],
  [
    'loses what it takes',
    { answer: call => (call.operation === 'put' ? { status: 200 } : undefined) },
    ['put'],
  ],
]
for (const [service, quirks, missing] of wrongAnswers) {
  test(`a service that ${service} is refused, and stays empty`, async t => {
    const mock = await listen(t, quirks)
    const refusal = { code: 'INVALID_REQUEST', details: { missing } }
    await assert.rejects(probeBucket(storeOf(t, mock), 'me', FAST), refusal)
    assert.equal(mock.objects.size, 0)
  })
}

/** Checks a condition when a put arrives, and writes when two puts of the key have passed it. */
function writingLate(mock: MockS3, condition: string): NonNullable<Quirks['answer']> {
  const passed = new Map<string, () => void>()
  return async call => {
    const { key, headers } = call
    const present = mock.objects.get(key)?.headers.etag
    const isMet = headers[condition] === (present ?? '*')
    if (!isMet || !/-race\d$/.test(key)) return undefined
    passed.get(key)?.()
    if (!passed.has(key)) await new Promise<void>(resolve => passed.set(key, resolve))
    return mock.perform({ ...call, headers: {} })
  }
}

const races = { 'if-none-match': 'racingIfNoneMatch', 'if-match': 'racingIfMatch' }
for (const [condition, need] of Object.entries(races)) {
  test(`a service that lets several racing puts with ${condition} win is refused`, async t => {
    const mock = await listen(t)
    mock.quirks.answer = writingLate(mock, condition)
    await assert.rejects(probeBucket(storeOf(t, mock), 'me', FAST), {
      code: 'INVALID_REQUEST',
      message: /only one of several racing puts/,
      details: { missing: [need] },
    })
    assert.equal(mock.objects.size, 0)
  })
}

test('a racing put that the service turns away has lost, and is not sent again', async t => {
  const mock = await listen(t, {
    answer: ({ key, operation }) =>
      operation === 'put' && /-race\d$/.test(key) && mock.objects.has(key)
        ? failure(429, 'TooManyRequests')
        : undefined,
  })
  await probeBucket(storeOf(t, mock), 'me', FAST)
  assert.equal(mock.count('put'), 5 + 24)
  assert.equal(mock.objects.size, 0)
})

const refusals: [what: string, answer: Quirks['answer'], message: RegExp][] = [
  [
    'StartAfter',
    ({ query }) => (query.has('start-after') ? failure(501, 'NotImplemented') : undefined),
    /failed to list.*StartAfter.*501/,
  ],
  [
    'If-Match',
    ({ headers }) => (headers['if-match'] ? failure(501, 'NotImplemented') : undefined),
    /failed to replace.*If-Match.*501/,
  ],
  [
    'deletes',
    ({ operation }) => (/^delete/.test(operation) ? failure(403, 'AccessDenied') : undefined),
    /failed to delete.*AccessDenied/,
  ],
]
for (const [what, answer, message] of refusals) {
  test(`a service that refuses ${what} is refused, and stays empty`, async t => {
    const mock = await listen(t, answer && { answer })
    await assert.rejects(probeBucket(storeOf(t, mock), 'me', FAST), {
      code: 'UNAVAILABLE',
      message,
    })
    assert.equal(mock.objects.size, 0)
  })
}

test('a service that only pretends to delete is refused', async t => {
  const mock = await listen(t, {
    answer: ({ operation }) => (operation === 'deleteMany' ? xml('DeleteResult', '') : undefined),
  })
  await assert.rejects(probeBucket(storeOf(t, mock), 'me', FAST), {
    details: { missing: ['delete'] },
  })
})

test('many nodes probe at a time, through lost answers and failures', async () => {
  const bucket = new MemoryObjectStore()
  const probes = Array.from({ length: 20 }, (_, node) => {
    const plan = seededPlan(node, { errorBefore: 0.2, errorAfter: 0.2, delay: 0.2 })
    return probeBucket(new FaultyObjectStore(bucket, plan, 1), `node${node}`, FAST)
  })
  await Promise.all(probes)
  assert.deepEqual(await keysOf(bucket, ''), [])
})

test("what a crash has left goes with the dataDir's next probe, or with anyone's after an hour", async () => {
  let now = 0
  const bucket = new MemoryObjectStore(() => now)
  const crash = async (owner: string, calls: number): Promise<void> => {
    const dying = new FaultyObjectStore(bucket, ({ index }) =>
      index < calls ? null : 'errorBefore',
    )
    await assert.rejects(probeBucket(dying, owner, { ...FAST, attemptsMax: 1 }), {
      code: 'UNAVAILABLE',
    })
  }
  for (let calls = 0; calls < 12; calls++) {
    await crash('me', calls)
    await probeBucket(bucket, 'me', FAST)
    assert.deepEqual(await keysOf(bucket, ''), [])
  }
  await crash('other', 5)
  await probeBucket(bucket, 'me', FAST)
  assert.equal((await keysOf(bucket, '')).length, 2)
  now += 3_600_001
  await probeBucket(bucket, 'me', FAST)
  assert.deepEqual(await keysOf(bucket, ''), [])
})

test('the short probe finds ignored conditions and StartAfter, and changes no bytes', async t => {
  const mock = await listen(t)
  const store = storeOf(t, mock)
  const cluster = { clusterId: 'c', nodeId: 1, bytes: Uint8Array.of(1) }
  await store.put('cluster/c/cluster.json', cluster.bytes)
  await store.put('cluster/c/node/1.json', Uint8Array.of(2))
  for (const quirks of [{}, BARE_ETAGS]) {
    mock.quirks = quirks
    await recheckBucket(store, cluster, FAST)
  }
  const lacks = { 'if-none-match': 'ifNoneMatch', 'if-match': 'wrongMatch', 'start-after': 'list' }
  for (const [ignored, need] of Object.entries(lacks)) {
    mock.quirks = { ignores: [ignored] }
    await assert.rejects(recheckBucket(store, cluster, FAST), { details: { missing: [need] } })
    assert.deepEqual(
      [...mock.objects.values()].map(({ bytes }) => [...bytes]),
      [[1], [2]],
    )
  }
})

/** A store of the caller's that puts whatever it is given. */
function ignoringConditions(bucket: ObjectStore): ObjectStore {
  const store: ObjectStore = new FaultyObjectStore(bucket, () => null)
  store.put = (key, body, options) => bucket.put(key, body, { metadata: options?.metadata ?? {} })
  return store
}

test('no cluster is created, joined, restored or reopened on a store that ignores conditions', async t => {
  const bucket = new MemoryObjectStore()
  const options = await optionsOf(t, bucket)
  const careless = { ...options, objectStore: ignoringConditions(bucket) }
  const refusal = { code: 'INVALID_REQUEST', message: /If-None-Match.*wrong If-Match/ }
  await assert.rejects(Metastore.open(careless), refusal)
  const [port] = await freePorts(1)
  const listen = { host: '127.0.0.1', port }
  const cluster = { nodeId: 1, listen, members: [{ nodeId: 1, ...listen }] }
  await assert.rejects(Metastore.open({ ...careless, cluster }), refusal)
  assert.deepEqual(await keysOf(bucket, ''), [])

  const store = await Metastore.open(options)
  await rowsOf(store).put('key', Uint8Array.of(7))
  await store.close()
  const keys = await keysOf(bucket, '')
  const elsewhere = { ...careless, dataDir: `${options.dataDir}-restored` }
  await assert.rejects(
    Metastore.restore({ ...elsewhere, from: { clusterId: store.clusterId } }),
    refusal,
  )
  assert.deepEqual(await keysOf(bucket, ''), keys)

  // The bucket is copied to such a store. After the refusals, dataDir still fits the original.
  const copy = new MemoryObjectStore()
  for (const key of keys) await copy.put(key, (await bucket.get(key)) ?? assert.fail(key))
  const moved = { ...options, objectStore: ignoringConditions(copy) }
  for (let times = 0; times < 2; times++) await assert.rejects(Metastore.open(moved), refusal)
  for (const key of keys) assert.deepEqual(await copy.get(key), await bucket.get(key), key)
  await using again = await Metastore.open(options)
  assert.deepEqual([...((await rowsOf(again).get('key')) ?? [])], [7])
})

test("a restore reads its source during the probe, and reports the probe's error first", async t => {
  const bucket = new MemoryObjectStore()
  const options = await optionsOf(t, bucket)
  const source = await Metastore.open(options)
  await rowsOf(source).put('key', Uint8Array.of(7))
  await source.flush()
  await source.close()
  const keys = await keysOf(bucket, '')

  // The source looks damaged, and the probe's first call waits until the restore has seen that.
  const objectStore = ignoringConditions(bucket)
  let hasRead = false
  objectStore.get = async (key, range) => {
    if (!key.startsWith('shard/')) return await bucket.get(key, range)
    hasRead = true
    return new Uint8Array(100)
  }
  objectStore.delete = async some => {
    await until('the restore reads a shard', () => hasRead)
    await bucket.delete(some)
  }
  const from = { clusterId: source.clusterId }
  await assert.rejects(
    Metastore.restore({ ...options, objectStore, from, dataDir: `${options.dataDir}-restored` }),
    { code: 'INVALID_REQUEST', details: { missing: ['ifNoneMatch', 'wrongMatch'] } },
  )
  assert.deepEqual(await keysOf(bucket, ''), keys)
})

test('S3 is refused without conditions; with bare ETags and no listing of uploads all works', async t => {
  const mock = await listen(t, { ignores: ['if-match', 'if-none-match'] })
  const warnings: string[] = []
  const quiet = (): void => {}
  const warn = (_: object, message: string): void => void warnings.push(message)
  const logger = { debug: quiet, info: quiet, warn, error: quiet }
  const options = {
    ...(await optionsOf(t, mock)),
    garbageDelayMs: 0,
    garbageIntervalMs: null,
    logger,
  }
  await assert.rejects(Metastore.open(options), { code: 'INVALID_REQUEST' })
  assert.equal(mock.objects.size, 0)

  mock.quirks = {
    ...BARE_ETAGS,
    answer: ({ operation }) =>
      operation === 'listUploads' ? failure(403, 'AccessDenied') : undefined,
  }
  {
    await using store = await Metastore.open(options)
    for (const value of [1, 2, 3]) {
      await rowsOf(store).put('key', Uint8Array.of(value))
      await store.flush()
    }
    assert.equal((await store.collectGarbage()).manifests, 2)
    await store.collectGarbage()
    assert.equal(warnings.filter(message => /unfinished uploads/.test(message)).length, 1)
  }
  mock.calls.length = 0
  await using again = await Metastore.open(options)
  assert.deepEqual([...((await rowsOf(again).get('key')) ?? [])], [3])
  assert.deepEqual(
    mock.calls.filter(({ key }) => key.includes('probe')),
    [],
  )
})
