/** Known loads for the metrics of the log, the tail, flushes, compactions and the bucket. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { mock } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { RecordStore } from '../../../../src/index.ts'
import { engineOf } from '../../../../src/main/api/metastore.ts'
import { drop, SHARING, share } from '../../../store/shared-objects/site.ts'
import { openStore, TP } from '../../../store/threads/actor.ts'
import { expectBetween, type KnownLoad, stopwatch } from '../../../support/known-loads.ts'
import { type CallFilter, TABLE_PUTS, TestBucket } from '../../../support/test-bucket.ts'

/** Nothing happens in the background. */
export const QUIET = {
  ...{ tailIntervalMs: 3_600_000, flushIntervalMs: 3_600_000, garbageIntervalMs: null },
  repeatSlowRequests: false,
} as const
const TAIL_PUTS: CallFilter = { method: 'put', key: /\/tail\// }
/** The bytes of values in one fill(). */
const BYTES = 200_000

/** Ten writes, whose values do not compress. */
async function fill(rows: RecordStore, prefix: string): Promise<void> {
  for (let i = 0; i < 10; i++) await rows.put(TP, `${prefix}${i}`, randomBytes(BYTES / 10))
}

/** Keys and headers add a little to the values. */
const expectAbout = (value: number, bytes: number): void =>
  expectBetween(value, bytes, 1.02 * bytes)

/** The bytes of the objects that such puts have stored. */
async function storedBytes(bucket: TestBucket, filter: CallFilter): Promise<number> {
  const objects = await Promise.all(bucket.keysOf(filter).map(key => bucket.inner.head(key)))
  return objects.reduce((sum, object) => sum + (object?.sizeBytes ?? 0), 0)
}

export const STORAGE_LOADS: readonly KnownLoad[] = [
  {
    title: 'shared objects are released by each shard, and deleted once',
    metrics: [
      ...['shared_objects_released_total', 'shared_objects_deleted_total'],
      'shared_object_check_failures_total',
    ],
    async run(scrape) {
      await using own = await openStore({ ...QUIET, ...SHARING, shards: 2 })
      const { store } = own
      for (let i = 0; i < 3; i++) await share(store)
      await drop(store, 0, 1)
      const engine = engineOf(store)
      const silence = () => Promise.reject(new Error('silent'))
      mock.method(engine.clusterShards[1], 'read', silence, { times: 1 })
      await assert.rejects(engine.atLeader('collectGarbage', 0), /silent/)
      await engine.atLeader('collectGarbage', 0)
      await store.collectGarbage()
      const after = await scrape.now(store)
      assert.equal(after.sum('shared_objects_released_total'), 6)
      assert.equal(after.sum('shared_objects_deleted_total'), 3)
      assert.equal(after.sum('shared_object_check_failures_total'), 1)
    },
  },
  {
    title: 'written rows show in the memtable and the log, and then in the tail',
    metrics: [
      ...['row_bytes_total', 'shard_memtable_bytes', 'shard_log_bytes', 'log_bytes'],
      ...['log_write_duration_seconds', 'recovery_point_seconds', 'shard_recovery_point_seconds'],
      ...['tail_lag_seconds', 'tail_puts_total', 'tail_bytes_total', 'tail_failures_total'],
    ],
    async run(scrape) {
      const bucket = new TestBucket()
      await using own = await openStore({ ...QUIET, objectStore: bucket })
      const { store, rows } = own
      const before = await scrape.now(store)
      const seconds = stopwatch()
      await fill(rows, 'a')
      const written = await scrape.now(store)
      for (const name of [
        'row_bytes_total',
        'shard_memtable_bytes',
        'shard_log_bytes',
        'log_bytes',
      ]) {
        expectAbout(written.added(before, name), BYTES)
      }
      assert.equal(written.added(before, 'log_write_duration_seconds_count'), 10)
      expectBetween(written.added(before, 'log_write_duration_seconds_sum'), 1e-9, seconds())

      bucket.fail({ ...TAIL_PUTS, times: 1 })
      using held = bucket.hold(TAIL_PUTS)
      await assert.rejects(store.shipTail())
      const shipping = store.shipTail()
      await held.reached()
      await sleep(60)
      const waiting = await scrape.now(store)
      for (const name of ['recovery_point', 'shard_recovery_point', 'tail_lag']) {
        expectBetween(waiting.sum(`${name}_seconds`), 0.05, seconds() + 0.001)
      }
      held.end()
      await shipping
      const shipped = await scrape.now(store)
      assert.equal(shipped.sum('recovery_point_seconds') + shipped.sum('tail_lag_seconds'), 0)
      assert.deepEqual([shipped.sum('tail_puts_total'), shipped.sum('tail_failures_total')], [1, 1])
      const [key] = bucket.keysOf(TAIL_PUTS).slice(-1)
      assert.equal(shipped.sum('tail_bytes_total'), (await bucket.inner.head(key))?.sizeBytes)
    },
  },
  {
    title: 'two flushes and a compaction show while they wait, and then by their tables',
    metrics: [
      ...['flushes_under_way', 'shard_frozen_memtables', 'shard_slowed', 'shard_flushed_sequence'],
      ...['flushed_bytes_total', 'level_tables', 'level_bytes', 'cache_bytes'],
      ...['compactions_under_way', 'compacted_bytes_total', 'io_task_duration_seconds'],
      ...['io_tasks', 'io_threads', 'io_threads_busy'],
    ],
    async run(scrape) {
      const bucket = new TestBucket()
      await using own = await openStore({ ...QUIET, objectStore: bucket, ioThreads: { max: 1 } })
      const { store, rows } = own
      await store.metrics()
      using held = bucket.hold(TABLE_PUTS)
      await fill(rows, 'a')
      const first = store.flush()
      await held.reached()
      const one = await scrape.now(store)
      const waiting = ['flushes_under_way', 'shard_frozen_memtables', 'io_tasks', 'io_threads']
      assert.deepEqual(
        [...waiting, 'shard_slowed'].map(name => one.sum(name)),
        [1, 1, 1, 1, 0],
      )
      expectBetween(one.sum('io_threads_busy'), 1e-9, 1)
      await fill(rows, 'a')
      const second = store.flush()
      const two = await scrape.when(store, now => now.sum('shard_frozen_memtables') === 2)
      assert.equal(two.sum('shard_slowed'), 1)
      held.end()
      await Promise.all([first, second])
      const flushed = await scrape.now(store)
      const flushedBytes = await storedBytes(bucket, TABLE_PUTS)
      assert.deepEqual(flushed.by('level', 'level_tables'), { 0: 2 })
      for (const name of ['flushed_bytes_total', 'level_bytes', 'cache_bytes']) {
        assert.equal(flushed.sum(name), flushedBytes, name)
      }
      assert.equal(flushed.sum('shard_flushed_sequence'), 20)
      assert.equal(flushed.sum('flushes_under_way') + flushed.sum('shard_slowed'), 0)
      assert.equal(flushed.sum('io_task_duration_seconds_count', { task: 'flushTables' }), 2)

      using heldAgain = bucket.hold(TABLE_PUTS)
      const compacting = store.compact()
      await heldAgain.reached()
      assert.equal((await scrape.now(store)).sum('compactions_under_way'), 1)
      heldAgain.end()
      await compacting
      const compacted = await scrape.now(store)
      const compactedBytes = (await storedBytes(bucket, TABLE_PUTS)) - flushedBytes
      expectAbout(compactedBytes, BYTES)
      assert.equal(compacted.sum('compacted_bytes_total'), compactedBytes)
      assert.equal(compacted.sum('level_bytes'), compactedBytes)
      assert.equal(compacted.sum('compactions_under_way'), 0)
    },
  },
  {
    title: 'requests to the bucket count by kind, with their bytes, failures and repeats',
    metrics: [
      ...['bucket_request_duration_seconds', 'bucket_bytes_total'],
      ...['bucket_request_failures_total', 'bucket_request_repeats_total'],
      'bucket_throttled_requests_total',
    ],
    async run(scrape) {
      const bucket = new TestBucket()
      await using own = await openStore({ ...QUIET, objectStore: bucket, repeatSlowRequests: true })
      const { store } = own
      const [id] = await store.preregisterObjects(TP, 1)
      const range = { position: 0, sizeBytes: 300 }
      const [before, callsBefore] = [await scrape.now(store), bucket.count()]
      await store.objects.put(id, randomBytes(1000))
      await store.objects.get(id, range)
      bucket.fail({ method: 'get', times: 1 })
      await assert.rejects(store.objects.get(id, range))
      using held = bucket.hold({ method: 'get', times: 1 })
      await store.objects.get(id, range)
      assert.equal(held.count, 1)
      const calls = bucket.count() - callsBefore
      const timed = 'bucket_request_duration_seconds_count'
      const after = await scrape.when(store, now => now.added(before, timed) >= calls)
      const added = (name: string): Record<string, number> => after.addedBy(before, 'request', name)
      // A busy machine may cause further repeats.
      const repeats = after.added(before, 'bucket_request_repeats_total')
      assert.deepEqual([repeats, after.added(before, timed)], [calls - 4, calls])
      assert.deepEqual(added('bucket_request_failures_total'), { get: 1 })
      const { put, get } = added('bucket_bytes_total')
      expectBetween(put, 1000, 1000 * repeats)
      expectBetween(get, 600, 300 * (repeats + 1))
      assert.equal(after.sum('bucket_throttled_requests_total'), 0)
      const slowDown = Object.assign(new Error('SlowDown'), { details: { status: 503 } })
      bucket.fail({ method: 'get', key: `object/${id}`, times: 2 }, slowDown)
      await store.objects.get(id, range)
      assert.equal((await scrape.now(store)).sum('bucket_throttled_requests_total'), 2)
    },
  },
  {
    title: 'records are pending while the disk stalls, and a full disk shows',
    metrics: ['log_full', 'log_pending_bytes'],
    async run(scrape, t) {
      await using own = await openStore({ ...QUIET, logBytesMax: 16 * 2 ** 20 })
      const { store, rows } = own
      await rows.put(TP, 'first', Uint8Array.of(1))
      const { write } = fs
      const stalled: unknown[][] = []
      const { mock } = t.mock.method(fs, 'write', (...args: unknown[]) => stalled.push(args))
      const putting = rows.put(TP, 'key', randomBytes(BYTES))
      const waiting = await scrape.when(store, now => now.sum('log_pending_bytes') > 0)
      mock.restore()
      for (const args of stalled) Reflect.apply(write, fs, args)
      await putting
      expectAbout(waiting.sum('log_pending_bytes'), BYTES)
      assert.equal(waiting.sum('log_full'), 0)

      // The log makes its next file when half of the present one is used.
      const full = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
      const refusal = t.mock.method(fs.promises, 'open', () => Promise.reject(full))
      while (refusal.mock.callCount() === 0) await rows.put(TP, 'key', randomBytes(BYTES / 10))
      await scrape.when(store, now => now.sum('log_full') === 1)
      refusal.mock.restore()
      await scrape.when(store, now => now.sum('log_full') + now.sum('log_pending_bytes') === 0)
    },
  },
]
