/**
 * Goal: the limits bound what the process really holds, and what is deleted or closed is freed.
 * Method: brokers in this process. Memory is measured after a full garbage collection.
 * @slow
 * @release
 */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import type { Worker } from 'node:worker_threads'
import { CORES, ThreadPool } from 'waymark/internal'
import { DirectoryObjectStore } from '../../src/shared/bucket/stores/directory-object-store.ts'
import { expectGrowthAtMost, heldMib } from '../../test/support/held-memory.ts'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { until } from '../../test/support/until.ts'
import { Tail, TailCache } from '../src/log/read/tail-cache.ts'
import { Broker } from '../src/node/broker.ts'
import type { BrokerOptions } from '../src/options/broker-options.ts'
import { RecordBatch } from '../src/protocol/record-batch.ts'
import { batchBytes } from './batches.ts'
import {
  createTopic,
  deleteRecords,
  deleteTopic,
  fetch,
  produce,
  type Topic,
} from './model/calls.ts'
import { newBuffers } from './support/buffers.ts'
import { WireClient } from './support/wire-client.ts'

// V8 collects a new thread's heap once by itself, after 8 s, which would hide its garbage.
setFlagsFromString('--no-memory-reducer')

const MIB = 1024 * 1024
const TIMEOUT = { timeout: 60_000 }
const BATCH = batchBytes({ value: Buffer.alloc(MIB / 2), timestamps: [Date.now()] })

async function connect(t: TestContext, broker: Broker): Promise<WireClient> {
  const client = await WireClient.connect(broker.address)
  t.after(() => client.close())
  return client
}

async function startOnDisk(t: TestContext, options: BrokerOptions): Promise<Broker> {
  const directory = await temporaryDirectory()
  // As an object, the bucket is written by this thread, whose garbage the test can collect.
  const objectStore = new DirectoryObjectStore(join(directory, 'bucket'))
  await objectStore.makeRoot()
  const broker = await Broker.start({
    uploadIntervalMs: 5,
    ...options,
    metastore: {
      dataDir: join(directory, 'data'),
      objectStore,
      shards: 1,
      durability: 'os',
    },
  })
  t.after(async () => {
    await broker.close()
    await rm(directory, { recursive: true })
  })
  return broker
}

/** Batch i goes to partition i % partitions; a request has four. */
async function fill(
  client: WireClient,
  topic: Topic,
  partitions: number,
  mib: number,
): Promise<void> {
  for (let i = 0; i < 2 * mib; i += 4) {
    const batches = [i, i + 1, i + 2, i + 3].map(n => ({
      topic,
      partition: n % partitions,
      bytes: BATCH,
    }))
    for (const { errorCode } of await produce(client, 9, batches)) assert.equal(errorCode, 0)
  }
}

/** Resolves when a check thread has had a request. A machine with one core has none by default. */
async function checkThreadsOf(t: TestContext, client: WireClient): Promise<Set<Worker>> {
  const threads = new Set<Worker>()
  // A mock would keep the requests among its arguments.
  const { run } = ThreadPool.prototype
  t.after(() => Object.assign(ThreadPool.prototype, { run }))
  ThreadPool.prototype.run = function (thread, task, transferList) {
    if ('requests' in task) threads.add(thread.worker)
    return run.call(this, thread, task, transferList)
  }
  const topic = await createTopic(client, 'filler', 1)
  const bytes = batchBytes({ value: Buffer.alloc(20_000), timestamps: [Date.now()] })
  await until('a thread gets a request', async () => {
    await produce(client, 9, [{ topic, partition: 0, bytes }])
    return threads.size > 0 || CORES === 1
  })
  return threads
}

for (const partitions of [4, 80]) {
  test(`the caches hold their limits with ${partitions} partitions`, TIMEOUT, async t => {
    const broker = await startOnDisk(t, { cacheBytesMax: 4 * MIB, readCacheBytesMax: 6 * MIB })
    const client = await connect(t, broker)
    const topic = await createTopic(client, 'topic', partitions)
    await checkThreadsOf(t, client)
    const before = await heldMib()
    await fill(client, topic, partitions, 40)
    await expectGrowthAtMost(4 + 4, before)
    for (let i = 0; i < 80; i++) {
      const wanted = { topic, partition: i % partitions, offset: Math.floor(i / partitions) }
      const [{ records }] = await fetch(client, 11, [wanted])
      assert.equal(records[0].length, BATCH.length)
    }
    await expectGrowthAtMost(4 + 6 + 4, before)
  })
}

test('a check thread lets go of the requests that the broker has dropped', TIMEOUT, async t => {
  const client = await connect(t, await startOnDisk(t, {}))
  const topic = await createTopic(client, 'topic', 1)
  const threads = await checkThreadsOf(t, client)
  const before = await heldMib()
  // The tail cache keeps each request, so each has a buffer of its own.
  for (let i = 0; i < 64; i++) await produce(client, 9, [{ topic, partition: 0, bytes: BATCH }])
  assert.ok((await heldMib()) - before > 30)
  await deleteTopic(client, topic)
  await expectGrowthAtMost(8, before)
  // The end of an idle thread would free its memory too.
  for (const { threadId } of threads) assert.notEqual(threadId, -1)
})

test('the tail cache counts what its batches keep of their requests', async () => {
  const small = batchBytes()
  const cases = [
    { bytes: BATCH, requestBytes: Math.floor(1.9 * BATCH.length), count: 50 },
    { bytes: BATCH, requestBytes: Math.floor(1.12 * BATCH.length), count: 50 },
    { bytes: small, requestBytes: small.length + 1000, count: 40_000 },
    { bytes: small, requestBytes: small.length + 50, count: 40_000 },
  ]
  for (const { bytes, requestBytes, count } of cases) {
    const buffers = newBuffers()
    const [cache, tail] = [new TailCache(16 * MIB, buffers), new Tail()]
    const before = await heldMib()
    // In a function of its own, so that no variable keeps the last request alive.
    const add = (offset: number): void => {
      const request = Buffer.allocUnsafeSlow(requestBytes)
      const batch = new RecordBatch(request.subarray(0, bytes.copy(request)))
      batch.assign(offset, 1)
      const kept = cache.kept(batch)
      tail.add(kept)
      cache.count(tail, kept)
    }
    for (let offset = 0; offset < count; offset++) add(offset)
    buffers.close()
    await expectGrowthAtMost(17, before)
    assert.equal(tail.read(count - 1, MIB)?.length, 1)
    cache.clear()
  }
})

test('a broker in memory frees what is deleted, and the rest with close()', TIMEOUT, async t => {
  const withoutBroker = await heldMib()
  await using broker = await Broker.start()
  const client = await connect(t, broker)
  const [deleted, truncated, kept] = [
    await createTopic(client, 'deleted', 4),
    await createTopic(client, 'truncated', 4),
    await createTopic(client, 'kept', 4),
  ]
  await broker.store.flush()
  const before = await heldMib()
  await fill(client, deleted, 4, 16)
  await fill(client, truncated, 4, 16)
  assert.ok((await heldMib()) - before > 32)
  await deleteTopic(client, deleted)
  for (const partition of [0, 1, 2, 3]) await deleteRecords(client, truncated, partition, 8)
  while ((await heldMib()) - before > 8) await sleep(1000, undefined, { signal: t.signal })

  await fill(client, kept, 4, 16)
  await broker.close()
  // The broker is still referenced here, as it is by a variable of a test file.
  await expectGrowthAtMost(4, withoutBroker)
})

test('closed brokers hold nothing while they are referenced', TIMEOUT, async t => {
  const closed: Broker[] = []
  const use = async (): Promise<void> => {
    await using broker = await Broker.start()
    const client = await connect(t, broker)
    await fill(client, await createTopic(client, 'topic', 4), 4, 4)
    closed.push(broker)
  }
  await use()
  const before = await heldMib()
  for (let i = 0; i < 3; i++) await use()
  await expectGrowthAtMost(3, before)
  assert.equal(closed.length, 4)
})
