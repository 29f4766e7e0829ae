/**
 * Goal: the fetches of a node without a replica share reads, and each gets what its own would give.
 * Method: a stateless node and a store attached to it follow the logs of a member without caches.
 * @slow
 */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { type FetchOptions, Metastore, MetastoreError } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { SHARED_EXTENTS_MAX, SharedRead } from '../../../src/main/api/shared-read.ts'
import { AttachedEngine } from '../../../src/main/attached/attached-engine.ts'
import { ServedReads } from '../../../src/main/threads/served-reads.ts'
import { TABLE_GETS, TestBucket } from '../../support/test-bucket.ts'
import { until } from '../../support/until.ts'
import { TestCluster } from '../cluster/test-cluster.ts'
import { append, basesOf, newRequest, partitionOf } from './calls.ts'

const NO_CACHES = { blockCacheBytesMax: 0, tableMemoryBytesMax: 0, cacheBytesMax: 0 }

type Reader = Pick<Metastore, 'planFetch'>

async function fetch(store: Reader, partition: number, options: FetchOptions = {}, offset = 0) {
  const requests = [{ topicPartition: partitionOf(partition), offset }]
  return basesOf(await store.planFetch(requests, { awaitWrites: false, ...options }))[0]
}

function times<T>(length: number, call: (i: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length }, (_, i) => call(i)))
}

test('shared reads', async t => {
  const bucket = new TestBucket()
  await using cluster = await TestCluster.start(1, { shards: 1, objectStore: bucket, ...NO_CACHES })
  await using guest = await Metastore.open(cluster.statelessOptions())
  await using attached = await Metastore.attach(guest.share())
  const [leader, [shard]] = [cluster.node(1), engineOf(guest).clusterShards]
  const shared = t.mock.method(SharedRead.prototype, 'run').mock
  // With this round trip, a busy machine does not make a shared read look slow.
  const roundTrips = [engineOf(guest), AttachedEngine.prototype].map(
    (engine: { roundTripMs: number }) => t.mock.getter(engine, 'roundTripMs', () => 60_000).mock,
  )
  const setRoundTrip = (timeMs: number): void => {
    for (const mock of roundTrips) mock.mockImplementation(() => timeMs)
  }
  let partitions = 0
  /** A new partition, whose extents come after the reader has seen its end. */
  const followed = async (reader: Reader, extents: number): Promise<number> => {
    const topicPartition = partitionOf(++partitions)
    await fetch(reader, partitions)
    const batches = Array.from({ length: extents }, (_, i) => ({
      topicPartition,
      position: 20 * i,
    }))
    await append(leader, ...batches)
    shared.resetCalls()
    return partitions
  }

  await t.test('fetches share one read and one listener, and keep their budgets', async () => {
    for (const reader of [guest, attached]) {
      const partition = await followed(reader, 3)
      const { signal } = new AbortController()
      const fetching = times(40, i => fetch(reader, partition, { maxBytes: i, signal }))
      assert.equal(getEventListeners(signal, 'abort').length, 1)
      for (const [i, bases] of (await fetching).entries()) {
        assert.deepEqual(bases, [0, 1, 2].slice(0, Math.max(1, Math.ceil(i / 10))))
      }
      const mixed = await times(2, i => fetch(reader, partition, {}, 4 - 2 * i))
      assert.deepEqual([mixed, shared.callCount()], [['OUT_OF_RANGE', [2]], 2])
    }
  })

  await t.test("a producer's read of the offsets leaves the consumers in the tail", async () => {
    const partition = await followed(guest, 3)
    await fetch(guest, partition, { maxBytes: 0, consistency: 'stale' })
    await times(2, () => fetch(guest, partition))
    assert.equal(shared.callCount(), 1)
  })

  await t.test('a plan beyond the limit is read again, and a backlog is read alone', async () => {
    const length = SHARED_EXTENTS_MAX / 16 + 1
    const topicPartition = partitionOf(++partitions)
    const batches = Array.from({ length }, (_, i) => ({ topicPartition, position: 20 * i }))
    const lengths = () =>
      times(16, async () => (await fetch(guest, partitions, { waitMs: 3_600_000 })).length)
    const woken = lengths()
    await until(() => engineOf(guest).waits.count === 16)
    await append(leader, ...batches)
    assert.deepEqual(new Set(await woken), new Set([length]))
    shared.resetCalls()
    assert.deepEqual(new Set(await lengths()), new Set([length]))
    assert.equal(shared.callCount(), 0)
  })

  await t.test(
    'a fetch keeps its consistency, its priority and its order with writes',
    async () => {
      const partition = await followed(guest, 1)
      const kinds: FetchOptions[] = [{}, { consistency: 'leader' }, { priority: 'backlog' }]
      await Promise.all(kinds.map(options => fetch(guest, partition, options)))
      assert.equal(shared.callCount(), 0)
      const request = await newRequest(guest, { topicPartition: partitionOf(partition) })
      const ordered = times(2, () => fetch(guest, partition, { awaitWrites: true }))
      await guest.append(request)
      assert.deepEqual(await ordered, [[0], [0]])
    },
  )

  await t.test('a cold or failing partition does not hold up the others', async t => {
    setRoundTrip(0)
    t.after(() => setRoundTrip(60_000))
    for (const reader of [guest, attached]) {
      for (const fault of ['hold', 'fail'] as const) {
        const cold = await followed(reader, 2)
        await leader.flush()
        const warm = await followed(reader, 1)
        const stop = new AbortController()
        using _ = bucket[fault](TABLE_GETS)
        const colds: Promise<unknown>[] = []
        for (const _ of [1, 2]) {
          colds.push(fetch(reader, cold, { signal: stop.signal }).catch(() => 'no plan'))
          assert.deepEqual(await fetch(reader, warm), [0])
        }
        assert.equal(shared.callCount(), 1, 'the cold partition shares no second read')
        stop.abort()
        assert.deepEqual(await Promise.all(colds), ['no plan', 'no plan'])
      }
    }
  })

  await t.test('a failing shard is not asked again for each fetch', async t => {
    const partition = await followed(guest, 1)
    const fail = () => Promise.reject(new MetastoreError('UNAVAILABLE', 'no leader'))
    t.mock.method(shard, 'read', fail, { times: 2 })
    const patient = fetch(guest, partition, { timeoutMs: 60_000 })
    await times(10, () => assert.rejects(fetch(guest, partition), /no leader/))
    assert.deepEqual(await patient, [0])
  })

  await t.test('the leader stops a read when the last of its fetches is aborted', async t => {
    const partition = await followed(guest, 1)
    await leader.flush()
    using held = bucket.hold(TABLE_GETS)
    const cancels = t.mock.method(ServedReads.prototype, 'cancel').mock
    const stops = [new AbortController(), new AbortController()]
    const aborted = times(2, i =>
      assert.rejects(fetch(guest, partition, { signal: stops[i].signal })),
    )
    await held.reached()
    stops[0].abort()
    await guest.readBarrier([partitionOf(0)])
    assert.equal(cancels.callCount(), 0)
    stops[1].abort()
    await Promise.all([aborted, until(() => cancels.callCount() === 1)])
  })

  await t.test('close() sends the reads that are being gathered', async () => {
    for (const reader of [attached, guest]) {
      const partition = await followed(reader, 1)
      const [plans] = await Promise.all([times(2, () => fetch(reader, partition)), reader.close()])
      assert.deepEqual(plans, [[0], [0]])
    }
  })
})

test("an attached thread knows its node's election timeout and round trip", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 })
  await using guest = await Metastore.open(cluster.statelessOptions({ electionTimeoutMs: 2000 }))
  const engine = await AttachedEngine.attach(guest.share(), 'metastore')
  await using _ = { [Symbol.asyncDispose]: () => engine.close() }
  assert.equal(engine.electionTimeoutMs, 2000)
  await until(() => engine.roundTripMs > 0)
})
