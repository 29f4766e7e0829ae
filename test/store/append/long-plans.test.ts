/**
 * Goal: the work for a backlog follows the size of its result, and lets other calls pass, although
 * each shard's plans are still from one snapshot.
 * Method: logs of many small extents. The tests count the extents that are planned.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metastore, MetastoreError, type MetastoreOptions } from '../../../src/index.ts'
import { Fetch } from '../../../src/main/api/fetch.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { clock } from '../../../src/shared/clock.ts'
import { planFetch } from '../../../src/shared/reads/fetch-reads.ts'
import { TestCluster } from '../cluster/test-cluster.ts'
import { openStore, TP } from '../threads/actor.ts'
import { append, basesOf, newRequest, partitionOf, requestOf } from './calls.ts'

const WIDE = { maxBytes: 2 ** 40 }
const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i)

/** Each extent has one record and one byte. */
async function openLogs(partitions: number, extents: number, options: Partial<MetastoreOptions>) {
  const own = await openStore({ durability: 'os', ...options })
  const requests = upTo(partitions).map(i => ({ topicPartition: partitionOf(i), offset: 0 }))
  for (const { topicPartition } of requests) {
    const apart = upTo(extents).map(i => ({ topicPartition, position: 2 * i, sizeBytes: 1 }))
    await own.store.append(requestOf(await own.store.newObjectId(topicPartition), apart))
  }
  return Object.assign(own, { requests })
}

for (const readPath of ['auto', 'worker'] as const) {
  test(`eight shards share one budget, with readPath ${readPath}`, async t => {
    await using own = await openLogs(400, 200, { shards: 8, workers: 1, readPath })
    const results = t.mock.method(Fetch.prototype, 'result').mock
    const expected = upTo(400).map(i => upTo(i < 50 ? 200 : 0))
    // Without maxBytes, the limit is 10 000 extents.
    for (const options of [{ maxBytes: 10_000 }, {}]) {
      results.resetCalls()
      assert.deepEqual(basesOf(await own.store.planFetch(own.requests, options)), expected)
      const { parts } = results.calls[0].this as Fetch
      const planned = parts.flatMap(({ found }) => basesOf(found.plans)).flat().length
      assert.ok(planned < 25_000, `${planned} extents were planned`)
      assert.equal(results.callCount(), 1, 'no shard is read twice')
      await own.store.flush()
    }
  })

  test(`a long plan sees no later write, and close() waits, with readPath ${readPath}`, async () => {
    await using own = await openLogs(2, 40_000, { readPath })
    const attached = await Metastore.attach(own.store.share())
    for (const [i, store] of [attached, own.store].entries()) {
      const request = own.requests[i]
      const later = await newRequest(store, { topicPartition: request.topicPartition })
      const [plans] = await Promise.all([
        store.planFetch([request], WIDE),
        store.append(later),
        store.setStartOffset(request.topicPartition, 500),
      ])
      assert.deepEqual(basesOf(plans), [upTo(40_000)])
      assert.deepEqual(engineOf(own.store).shards[0].snapshots.sequences(), [])
      const last = store.planFetch([{ ...request, offset: 500 }], WIDE)
      await Promise.all([last, store.close()])
      assert.equal(basesOf(await last)[0].length, 39_501)
    }
  })
}

test('the event loop turns during a long plan', async () => {
  await using own = await openLogs(8, 4000, { shards: 8 })
  let [turns, isDone] = [0, false]
  const fetching = own.store.planFetch(own.requests, WIDE).finally(() => {
    isDone = true
  })
  for (; !isDone; turns++) await new Promise(setImmediate)
  assert.equal(basesOf(await fetching).flat().length, 32_000)
  assert.ok(turns >= 7, `${turns} turns`)
})

test('a later write passes a long plan on the worker', async t => {
  await using own = await openLogs(1, 40_000, {})
  const { store } = own
  const requests = [await newRequest(store, {}), await newRequest(store, {})]
  const answers = t.mock.method(engineOf(store).shards[0].link, 'take').mock
  const { get } = planFetch.result
  let writesBefore = 0
  t.mock.method(planFetch.result, 'get', (...call: Parameters<typeof get>) => {
    writesBefore = answers.calls.filter(({ result }) => result?.isWrite).length
    return get(...call)
  })
  const [, plans] = await Promise.all([
    store.append(requests[0]),
    store.planFetch(own.requests, WIDE),
    store.append(requests[1]),
  ])
  assert.deepEqual(basesOf(plans), [upTo(40_001)])
  assert.ok(writesBefore >= 2, `${writesBefore} writes were answered before the plan`)
})

test('the snapshot of a plan outlasts a compaction, or else the plan begins anew', async () => {
  await using own = await openLogs(1, 20_000, { readPath: 'worker' })
  const { store } = own
  const [shard] = engineOf(store).shards
  const { workerRoute } = shard.reads
  const fetchAround = async (between: () => Promise<unknown>) => {
    shard.reads.workerRoute = async (...read) => {
      shard.reads.workerRoute = workerRoute
      const page = await workerRoute(...read)
      await between()
      return page
    }
    return basesOf(await store.planFetch(own.requests, WIDE))
  }
  const loseSnapshot = async () => {
    await append(store, {})
    shard.snapshotFloor = shard.visibleSequence
  }
  assert.deepEqual(await fetchAround(loseSnapshot), [upTo(20_001)])
  const removeAll = () => store.setStartOffset(TP, 20_001).then(() => store.compact())
  assert.deepEqual(await fetchAround(removeAll), [upTo(20_001)])
})

test('the budget of a plan that is dropped goes to the other shards', async t => {
  await using own = await openLogs(8, 10, { shards: 2 })
  const { store } = own
  const requests = [0, 1].flatMap(
    shard => own.requests.find(one => store.shardOf(one.topicPartition) === shard) ?? [],
  )
  // The shard plans, as a leader does that is then not confirmed.
  const [first] = engineOf(store).clusterShards
  const read = first.read.bind(first)
  t.mock.method(first, 'isCurrent', () => false)
  t.mock.method(first, 'barrier', async () => 'leader')
  const reads = t.mock.method(first, 'read', async (...call: Parameters<typeof read>) => {
    await read(...call)
    throw new MetastoreError('UNAVAILABLE', 'no majority')
  }).mock
  const partly = await store.planFetch(requests, { maxBytes: 8, partial: true })
  assert.deepEqual(basesOf(partly), ['UNAVAILABLE', upTo(8)])

  reads.restore()
  t.mock.method(first, 'read', async (...call: Parameters<typeof read>) => {
    await read(...call)
    await store.setStartOffset(requests[0].topicPartition, 1)
    return await read(...call)
  })
  const retried = await store.planFetch(requests, { maxBytes: 8 })
  assert.deepEqual(basesOf(retried), ['OUT_OF_RANGE', upTo(8)])
})

test('the calling thread remembers the ends that the worker has found', async () => {
  await using own = await openLogs(8, 10, { blockCacheBytesMax: 0 })
  const { store } = own
  await store.flush()
  const { counts } = engineOf(store).shards[0].here
  const before = counts.worker
  for (const _ of upTo(20)) await store.planFetch(own.requests)
  assert.equal(counts.worker - before, 20)
  await store.planFetch(own.requests.map(request => ({ ...request, offset: 10 })))
  assert.deepEqual(await store.getOffsets(TP), { startOffset: 0, nextOffset: 10 })
  assert.equal(counts.worker - before, 20)
})

test('pages on the calling thread do not see a commit between them', async t => {
  await using own = await openLogs(1, 5000, {})
  const turns = t.mock.method(clock, 'setImmediate', () => {}).mock
  const fetching = own.store.planFetch(own.requests, WIDE)
  const held = turns.calls.map(call => call.arguments[0])
  turns.restore()
  await own.store.setStartOffset(TP, 5000)
  for (const turn of held) turn?.()
  assert.deepEqual(basesOf(await fetching), [upTo(5000)])
})

test('a cold partition gets its plan, although a long one follows it', async () => {
  await using own = await openLogs(1, 5000, { blockCacheBytesMax: 0, cacheBytesMax: 0 })
  const { store } = own
  await store.flush()
  const topicPartition = partitionOf(1)
  await append(store, ...upTo(5000).map(i => ({ topicPartition, position: 20 * i })))
  const plans = await store.planFetch([...own.requests, { topicPartition, offset: 0 }], WIDE)
  assert.deepEqual(basesOf(plans), [upTo(5000), upTo(5000)])
})

test('another node plans a share of the budget, and more if the result has room', async t => {
  const settings = { cluster: { replicationFactor: 1 } }
  await using cluster = await TestCluster.start(2, { shards: 8, durability: 'os' }, settings)
  const store = cluster.node(1)
  const partitions = upTo(8).flatMap(
    shard =>
      upTo(100)
        .map(partitionOf)
        .find(tp => store.shardOf(tp) === shard) ?? [],
  )
  for (const topicPartition of partitions) {
    await append(store, ...upTo(40).map(i => ({ topicPartition, position: 20 * i })))
  }
  const results = t.mock.method(Fetch.prototype, 'result').mock
  // Node 2 has the odd shards.
  const requests = partitions.toReversed().map(topicPartition => ({ topicPartition, offset: 0 }))
  for (const awaitWrites of [false, true]) {
    results.resetCalls()
    const plans = await store.planFetch(requests, { maxBytes: 400, awaitWrites })
    assert.deepEqual(
      basesOf(plans),
      upTo(8).map(i => upTo(i === 0 ? 40 : 0)),
    )
    const { parts } = results.calls[0].this as Fetch
    const planned = basesOf(parts[6].found.plans)[0].length
    assert.deepEqual([planned, results.callCount()], awaitWrites ? [40, 1] : [10, 2])
  }
})
