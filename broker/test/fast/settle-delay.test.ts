/**
 * Goal: log-acknowledged batches gather for their upload, unless someone waits for it.
 * Method: logs whose delay outlasts the test, so only a waiter or the test's clock can end it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { clock } from 'waymark/internal'
import { until } from '../../../test/support/until.ts'
import type { LogsOptions } from '../../src/log/logs.ts'
import type { PartitionLog } from '../../src/log/partition-log.ts'
import { Counts } from '../../src/metrics/counts.ts'
import { FastTopics } from '../../src/node/fast-topics.ts'
import { checkOptions } from '../../src/options/broker-options.ts'
import { newBatch } from '../batches.ts'
import { TIMEOUT } from '../cluster/calls.ts'
import { openStorage, type Storage, TOPIC_ID } from '../log/storage.ts'
import { newContext } from '../topics/context.ts'

const MIB = 1024 * 1024
const HOUR_MS = 3_600_000
const BY_LOG = { isLogAcknowledged: true }
const MARKER = { producerId: 7, producerEpoch: 0, number: 0, isCommit: true }

/** A partition with three batches that are answered, and whose upload has not begun. */
async function gathering(storage: Storage, options: Partial<LogsOptions> = {}) {
  const fast = new FastTopics(await newContext(storage), MIB)
  const counts = new Counts()
  const logs = storage.newLogs({ fast, counts, settleDelayMs: HOUR_MS, ...options })
  const log = await logs.open(TOPIC_ID, 0)
  for (let i = 0; i < 3; i++) await log.append(newBatch(), BY_LOG)
  const uploads = async (): Promise<number> => {
    await nextTurn()
    await nextTurn()
    return counts.bucketRequests.produce
  }
  assert.equal(await uploads(), 0)
  /** Another partition, of the same shard or of another. */
  const beside = (isSameShard: boolean): Promise<PartitionLog> => {
    const shardOf = (partition: number) => storage.store.shardOf({ topicId: TOPIC_ID, partition })
    let partition = 1
    while ((shardOf(partition) === shardOf(0)) !== isSameShard) partition++
    return logs.open(TOPIC_ID, partition)
  }
  return { logs, log, uploads, beside }
}

/** Resolves when extents have the three batches. Unlike whenSettled() it hurries nothing. */
function settled(log: PartitionLog): Promise<void> {
  return until('extents have the batches', () => log.settled >= 3)
}

const large = (sizeBytes: number) => newBatch({ value: Buffer.alloc(sizeBytes) })

type Scene = Awaited<ReturnType<typeof gathering>>

const WAITERS: Record<string, (scene: Scene) => Promise<unknown>> = {
  'an ordinary batch': async ({ beside }) => (await beside(true)).append(newBatch()),
  'a change of the acknowledger': ({ log }) => log.append(newBatch()),
  "a transaction's marker": ({ log }) => log.appendMarker(MARKER, true),
  'a deletion of records': ({ log }) => log.whenSettled(1),
  'a full object': ({ log }) => log.append(large(800_000), BY_LOG),
  'a full share, in any shard': async ({ beside }) => {
    const other = await beside(false)
    for (const sizeBytes of [MIB - 2000, 0]) await other.append(large(sizeBytes), BY_LOG)
  },
  'close()': ({ logs }) => logs.close(),
}

for (const [name, wait] of Object.entries(WAITERS)) {
  test(`${name} ends the delay`, TIMEOUT, async () => {
    await using storage = await openStorage(2)
    const objectBytesMax = name === 'a full object' ? 800_000 : 8 * MIB
    const scene = await gathering(storage, { objectBytesMax })
    await wait(scene)
    await settled(scene.log)
  })
}

test('the wait is the longer of delay and interval, not their sum', TIMEOUT, async t => {
  await using storage = await openStorage()
  const { monotonicMs, setTimeout } = clock
  const timers: { run: () => void; delayMs: number }[] = []
  let skippedMs = 0
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + skippedMs)
  t.mock.method(clock, 'setTimeout', (run: () => void, delayMs: number) => {
    if (delayMs > HOUR_MS / 2) timers.push({ run, delayMs })
    return setTimeout(run, delayMs).unref()
  })
  const { log, uploads } = await gathering(storage, { uploadIntervalMs: 2.5 * HOUR_MS })
  /** Lets the time of the one long timer pass. @returns its hours */
  const pass = (): number => {
    const [{ run, delayMs }, ...others] = timers.splice(0)
    assert.deepEqual(others, [])
    skippedMs += delayMs
    run()
    return Math.round((10 * delayMs) / HOUR_MS) / 10
  }
  assert.equal(pass(), 1)
  assert.equal(await uploads(), 1)
  await settled(log)
  await log.append(newBatch(), BY_LOG)
  assert.deepEqual([pass(), await uploads(), pass(), await uploads()], [1, 1, 1.5, 2])
})

test('a bucket in memory has no delay, nor has a config with uploadIntervalMs', () => {
  const delayOf = (objectStore: string, options = {}): number =>
    checkOptions({ metastore: { dataDir: 'data', objectStore }, ...options }).settleDelayMs
  assert.deepEqual([delayOf('file:bucket'), delayOf('s3://bucket')], [100, 100])
  assert.deepEqual([delayOf('memory:bucket'), checkOptions({}).settleDelayMs], [0, 0])
  assert.equal(delayOf('file:bucket', { uploadIntervalMs: 1 }), 0)
})
