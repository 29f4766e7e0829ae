/**
 * Goal: acknowledged writes are in the bucket an interval later, at the cost of one put. An idle
 * metastore makes no requests. A bucket that fails for long, is slow or throttles delays no write,
 * and has everything in the end.
 * Method: open metastores over buckets in memory. Decodes their manifests and tail objects, and
 * compares them with the acknowledged writes.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { committedKey, manifestKey, tailPrefix } from '../../src/codec/bucket/bucket-layout.ts'
import { decodeCommitted } from '../../src/codec/bucket/committed-pointer.ts'
import { decodeManifest } from '../../src/codec/bucket/manifest.ts'
import { decodeTail, type Tail } from '../../src/codec/bucket/tail.ts'
import { RowBatchReader } from '../../src/codec/row-batch.ts'
import { Metastore, type MetastoreOptions, type TopicPartition } from '../../src/index.ts'
import { DiskLog } from '../../src/main/log/disk-log.ts'
import { RaftNode } from '../../src/main/replication/raft-node.ts'
import type { EntryPlace } from '../../src/shared/bucket/io-tasks.ts'
import type { ObjectStore } from '../../src/shared/bucket/object-store.ts'
import { MemoryObjectStore } from '../../src/shared/bucket/stores/memory-object-store.ts'
import { coveringTails } from '../../src/shared/bucket/tail-cover.ts'
import { watchFailedTasks } from '../support/failed-tasks.ts'
import { type Fault, FaultyObjectStore, seededRandom } from '../support/faulty-object-store.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { until } from '../support/until.ts'

const TP: TopicPartition = { topicId: '11111111-1111-4111-8111-111111111111', partition: 0 }
const INTERVAL_MS = 40

let directory: string
before(async () => {
  directory = await temporaryDirectory()
})
after(() => rm(directory, { recursive: true }))

function options(more: Partial<MetastoreOptions> = {}): MetastoreOptions {
  return {
    ...{ dataDir: join(directory, randomUUID()), objectStore: new MemoryObjectStore() },
    ...{ shards: 1, workers: 1, tailIntervalMs: INTERVAL_MS, durability: 'os' },
    ...more,
  }
}

function isShipped(store: Metastore): Promise<void> {
  return until('everything is in the bucket', async () => {
    const { recoveryPointMs, shards } = await store.status()
    // null: the node does not know the leader yet.
    if (recoveryPointMs > 0 || shards.some(of => of.recoveryPointMs === null)) return false
    for (const { shippedSequence, flushedSequence, committedSequence } of shards) {
      const inBucket = Math.max(shippedSequence ?? 0, flushedSequence)
      assert.ok(inBucket >= committedSequence, `0 is told, and ${committedSequence} is not there`)
    }
    return true
  })
}

/** The only uuid of the shard in a bucket, and its tail objects. */
async function tailsIn(bucket: ObjectStore): Promise<{ shard: string; tails: Tail[] }> {
  const cluster = (await bucket.list('cluster/')).objects[0]
  const { shards } = JSON.parse(Buffer.from((await read(bucket, cluster.key)) ?? '').toString())
  const tails: Tail[] = []
  let after = ''
  for (;;) {
    const page = await bucket.list(tailPrefix(shards[0]), after === '' ? {} : { after })
    for (const { key } of page.objects) {
      const bytes = await read(bucket, key)
      if (bytes !== null) tails.push(decodeTail(bytes, key))
    }
    if (page.next === null) return { shard: shards[0], tails }
    after = page.next
  }
}

function read(bucket: ObjectStore, key: string): Promise<Uint8Array | null> {
  return bucket.get(key)
}

/** The last sequence of the manifest that the pointer of the bucket names. */
async function announced(bucket: ObjectStore, shard: string): Promise<number> {
  const pointer = await bucket.get(committedKey(shard))
  if (pointer === null) return 0
  const key = manifestKey(decodeCommitted(pointer, 'pointer'))
  const bytes = await bucket.get(key)
  assert.ok(bytes)
  return decodeManifest(bytes, key).lastSequence
}

/** The values in the tail behind the manifest, by sequence. There must be no gap. */
async function restorable(bucket: ObjectStore): Promise<{ from: number; values: string[] }> {
  const { shard, tails } = await tailsIn(bucket)
  const from = await announced(bucket, shard)
  const values: string[] = []
  for (const { first, batches } of coveringTails(tails, from)) {
    for (const [i, batch] of batches.entries()) {
      if (first + i !== from + values.length + 1) continue
      const rows = new RowBatchReader().reset(batch)
      assert.equal(rows.header.first, first + i)
      assert.ok(rows.next())
      values.push(
        Buffer.from(
          batch.subarray(rows.valueStart + 0, rows.valueStart + rows.valueLength),
        ).toString(),
      )
    }
  }
  return { from, values }
}

function put(store: Metastore, value: string): Promise<void> {
  return store.records('k').put(TP, value, Buffer.from(value))
}

test('what is acknowledged is in the bucket an interval later; a flush takes its place', async () => {
  const bucket = new MemoryObjectStore()
  const store = await Metastore.open(options({ objectStore: bucket }))
  for (const value of ['a', 'b', 'c']) await put(store, value)
  await isShipped(store)
  const { from, values } = await restorable(bucket)
  assert.equal(from, 0)
  assert.deepEqual(
    values.map(value => value.at(-1)),
    ['a', 'b', 'c'],
  )
  const { shards, tail } = await store.status()
  assert.equal(shards[0].shippedSequence, 3)
  assert.equal(shards[0].recoveryPointMs, 0)
  assert.ok(tail !== null && tail.puts > 0 && tail.bytes > 0 && tail.putsAnHour > 0)
  assert.deepEqual([tail.failures, tail.lagMs], [0, 0])

  await store.flush()
  const { tails } = await tailsIn(bucket)
  await sleep(4 * INTERVAL_MS)
  assert.equal((await tailsIn(bucket)).tails.length, tails.length)
  await put(store, 'd')
  await isShipped(store)
  assert.deepEqual((await tailsIn(bucket)).tails.at(-1)?.first, 4)
  assert.equal((await restorable(bucket)).from, 3)
  await store.close()
})

test('an idle metastore asks nothing of the bucket, opened anew or not', async () => {
  const bucket = new FaultyObjectStore(new MemoryObjectStore(), () => null)
  const given = options({ objectStore: bucket, shards: 4, tailIntervalMs: 10 })
  const idle = async (store: Metastore): Promise<void> => {
    const { length } = bucket.calls
    await sleep(200)
    assert.deepEqual(bucket.calls.slice(length), [])
    assert.equal((await store.status()).recoveryPointMs, 0)
  }
  const store = await Metastore.open(given)
  await idle(store)
  await put(store, 'a')
  await isShipped(store)
  await idle(store)
  await store.close()
  // One LIST finds the shipped batches, which are not shipped again.
  const { length } = bucket.calls
  const again = await Metastore.open(given)
  await isShipped(again)
  const asked = bucket.calls.slice(length).filter(({ key }) => key.includes('/tail/'))
  assert.deepEqual(
    asked.map(({ method }) => method),
    ['list'],
  )
  await idle(again)
  await again.close()
})

test('with null nothing is shipped, and the recovery point is the age of the rows', async () => {
  const bucket = new MemoryObjectStore()
  const store = await Metastore.open(options({ objectStore: bucket, tailIntervalMs: null }))
  await put(store, 'a')
  await sleep(50)
  const { recoveryPointMs, shards, tail } = await store.status()
  assert.ok(recoveryPointMs >= 45)
  assert.deepEqual([shards[0].shippedSequence, tail], [null, null])
  assert.deepEqual((await tailsIn(bucket)).tails, [])
  await store.close()
})

test('with uploadOnCloseMs 0, close() waits for no tail and ships none', async t => {
  const failedTasks = watchFailedTasks(t)
  const bucket = new FaultyObjectStore(new MemoryObjectStore(), () => null)
  const store = await Metastore.open(
    options({ objectStore: bucket, tailIntervalMs: 20, uploadOnCloseMs: 0 }),
  )
  bucket.plan = ({ key }) => (key.includes('/tail/') ? 'hang' : null)
  await put(store, 'a')
  await until('a put hangs', async () => bucket.calls.some(({ key }) => key.includes('/tail/')))
  await store.close()
  assert.deepEqual(await failedTasks(), new Set(['CLOSED']))
})

/** How the bucket behaves for a while. */
const WEATHER: [string, (random: () => number) => Fault | null][] = [
  ['fails', () => 'errorBefore'],
  ['loses answers', random => (random() < 0.5 ? 'errorAfter' : null)],
  ['is slow', () => 'delay'],
  ['throttles', random => (random() < 0.8 ? 'throttle' : null)],
  ['does things late', random => (random() < 0.3 ? 'late' : null)],
]

for (const [what, faultOf] of WEATHER) {
  test(`a bucket that ${what}: writes go on, and it catches up with nothing missing`, async () => {
    const random = seededRandom(11)
    const inner = new MemoryObjectStore()
    const bucket = new FaultyObjectStore(inner, () => null, 50)
    const store = await Metastore.open(
      options({ objectStore: bucket, memtableBytesMax: 128 * 1024, flushIntervalMs: 300 }),
    )
    const acknowledged: string[] = []
    const write = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) {
        const value = `${acknowledged.length}`.padStart(200, '.')
        await put(store, value)
        acknowledged.push(value)
        if (i % 10 === 0) await sleep(2)
      }
    }
    await write(100)
    bucket.plan = () => faultOf(random)
    const calls = bucket.calls.length
    const startedAt = performance.now()
    await write(300)
    while (performance.now() - startedAt < 1_000) await write(5)
    await until('the bucket is called', () => bucket.calls.length > calls)
    const { tail } = await store.status()
    if (what === 'fails') assert.ok(tail !== null && tail.lagMs > 0)
    bucket.plan = () => null
    await bucket.settled()
    await write(50)
    await isShipped(store)
    const { from, values } = await restorable(inner)
    const suffixes = acknowledged.slice(from)
    assert.equal(values.length, suffixes.length)
    for (const [i, value] of values.entries()) assert.ok(value.endsWith(suffixes[i]), `${from + i}`)
    await store.close()
  })
}

const MOVES: Record<string, (places: EntryPlace[]) => EntryPlace[]> = {
  'at their places': places => places,
  'in a segment that is gone': places => places.map(one => ({ ...one, path: `${one.path}.gone` })),
  'at the places of others': places => places.toReversed(),
  'behind their places': places => places.map(one => ({ ...one, offset: one.offset - 8 })),
}

for (const [name, move] of Object.entries(MOVES)) {
  test(`a long tail is shipped whole when an I/O thread finds its entries ${name}`, async t => {
    const { places } = DiskLog.prototype
    t.mock.method(
      DiskLog.prototype,
      'places',
      function (this: DiskLog, ...args: Parameters<typeof places>) {
        return move(places.apply(this, args))
      },
    )
    const onMain = t.mock.method(RaftNode.prototype, 'entries')
    const bucket = new MemoryObjectStore()
    await using store = await Metastore.open(options({ objectStore: bucket, tailIntervalMs: 500 }))
    onMain.mock.resetCalls()
    const put = (i: number) => store.records('k').put(TP, `${i}`, Buffer.alloc(300_000, i))
    await Promise.all(Array.from({ length: 20 }, (_, i) => put(i)))
    await isShipped(store)
    const batches = (await tailsIn(bucket)).tails.flatMap(tail => tail.batches)
    const fills = batches.map(batch => batch.at(-1))
    assert.deepEqual(fills, [...Array(20).keys()])
    assert.equal(onMain.mock.callCount() === 0, name === 'at their places')
  })
}
