/**
 * Goal: each metric of requests, reads and writes moves as docs/reference/metrics.md says.
 * Method: clients work with whole brokers, whose text is read strictly.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freePorts } from '../../../test/support/free-ports.ts'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { commit, create, groupAt, read, send } from '../cluster/calls.ts'
import { commitOffset, joinAlone } from '../groups/calls.ts'
import { createTopic, deleteRecords, fetch as fetchFrom, produce } from '../model/calls.ts'
import { Scene } from '../replica/scene.ts'
import { WireClient } from '../support/wire-client.ts'
import { Scrape } from './scrape.ts'

const THREE = { timestamps: [1, 2, 3] }
const BYTES = batchBytes(THREE).length

test('/metrics has the metastore, the broker and the user; close() ends the call', async () => {
  const [port] = await freePorts(1)
  const metrics = (): string => '# HELP own Mine\n# TYPE own gauge\nown 7'
  await using broker = await Broker.start({ http: { port, metrics } })
  await broker.produce('orders', [{ value: 'a' }])
  const page = new Scrape(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text())
  assert.deepEqual(page.by('topic', 'received_records_total'), { orders: 1 })
  for (const name of ['waymark_info', 'own']) assert.ok(page.series.some(one => one.name === name))
  assert.equal(page.sum('shards_led'), 1)
  assert.ok(page.sum('resident_bytes') > 10_000_000)
  assert.deepEqual(page.all('replica_lag_seconds'), [])
  await broker.close()
  await assert.rejects(broker.metrics(), { code: 'CLOSED' })
  const http = { port: 0, metrics: 'text' as never }
  await assert.rejects(Broker.start({ http }), /metrics must be a function/)
})

test('requests count by API and first error, with their times and connections', async () => {
  await using broker = await Broker.start({ connectionsMax: 50 })
  const client = await WireClient.connect(broker.address)
  const topic = await createTopic(client, 'orders', 1)
  const to = (partition: number) => ({ topic, partition, bytes: batchBytes(THREE) })
  await produce(client, 9, [to(0)])
  await produce(client, 9, [to(0), to(5)])
  broker.fault({ api: 'Produce', error: 'NOT_ENOUGH_REPLICAS' })
  await produce(client, 9, [to(0)])
  await fetchFrom(client, 13, [{ topic, partition: 0, offset: 6 }], { maxWaitMs: 120 })
  const scrape = await Scrape.of(broker)
  assert.deepEqual(scrape.by('error', 'requests_total', { api: 'Produce' }), {
    ...{ NONE: 1, UNKNOWN_TOPIC_OR_PARTITION: 1, NOT_ENOUGH_REPLICAS: 1 },
  })
  assert.equal(scrape.sum('request_duration_seconds_count', { api: 'Produce' }), 3)
  const waits = scrape.by('le', 'request_duration_seconds_bucket', { api: 'Fetch' })
  assert.deepEqual([waits['0.1'], waits['+Inf']], [0, 1])
  assert.ok(scrape.sum('request_duration_seconds_sum', { api: 'Fetch' }) > 0.1)
  assert.deepEqual([scrape.sum('connections'), scrape.sum('connections_max')], [1, 50])
  assert.deepEqual(scrape.by('topic', 'received_records_total'), { orders: 6 })
  assert.deepEqual(scrape.by('topic', 'received_bytes_total'), { orders: 2 * BYTES })

  broker.fault({ api: 'Produce', drop: 'request' })
  await assert.rejects(produce(client, 9, [to(0)]))
  const closed = await Scrape.when(broker, now => now.sum('connections') === 0)
  assert.equal(closed.sum('requests_total', { api: 'Produce' }), 4)
})

test('fetches count by topic and by where their records were', async () => {
  for (const cacheBytesMax of [0, 1_000_000]) {
    await using broker = await Broker.start({ cacheBytesMax })
    const topic = await create(broker.address, 'orders')
    await send(broker.address, topic, 0, THREE)
    for (let i = 0; i < 3; i++) await read(broker.address, topic, 0)
    const scrape = await Scrape.of(broker)
    assert.deepEqual(scrape.by('topic', 'sent_records_total'), { orders: 9 })
    assert.deepEqual(scrape.by('topic', 'sent_bytes_total'), { orders: 3 * BYTES })
    const isCached = cacheBytesMax > 0
    assert.deepEqual(
      scrape.by('from', 'fetched_bytes_total'),
      isCached
        ? { tail: 3 * BYTES, extent_cache: 0, bucket: 0 }
        : { tail: 0, extent_cache: 2 * BYTES, bucket: BYTES },
    )
    const requests = scrape.by('purpose', 'bucket_requests_total')
    assert.deepEqual(requests, { produce: 1, fetch: isCached ? 0 : 1, upkeep: 0 })
    const { tail_cache, extent_cache } = scrape.by('share', 'memory_bytes')
    assert.deepEqual([tail_cache >= BYTES, extent_cache >= BYTES], [isCached, !isCached])
    assert.equal(scrape.sum('memory_max_bytes', { share: 'tail_cache' }), cacheBytesMax)
  }
})

test('a slow bucket shows in its step and in the memory, and failures end runs', async t => {
  await using scene = await Scene.start({ shards: 1 })
  const { broker, client } = scene.source
  const topic = await createTopic(client, 'orders', 1)
  await send(broker.address, topic)
  const before = await Scrape.of(broker)
  const steps = before.by('step', 'write_step_duration_seconds_count')
  assert.deepEqual(steps, { seal: 1, upload: 1, ship: 1, commit: 1 })
  assert.equal(before.sum('ended_runs_total'), 0)

  using held = scene.bucket.hold({ method: 'put' })
  const sending = send(broker.address, topic, 0, { value: Buffer.alloc(100_000) })
  const hasPut = (now: Scrape): boolean => now.sum('bucket_requests_total') > 1
  assert.ok((await Scrape.when(broker, hasPut)).sum('memory_bytes', { share: 'produce' }) > 1e5)
  setTimeout(() => held.end(), 300)
  await sending
  const slow = await Scrape.of(broker)
  assert.ok(slow.sum('write_step_duration_seconds_sum', { step: 'upload' }) > 0.25)

  scene.bucket.fail(RECORD_PUTS)
  assert.notEqual((await send(broker.address, topic)).errorCode, ERROR.NONE)
  const failed = (await Scrape.of(broker)).by('cause', 'ended_runs_total')
  assert.deepEqual(failed, { leadership: 0, upload: 1, commit: 0 })
  scene.bucket.heal()
  t.mock.method(broker.store, 'addObjects', () => Promise.reject(new Error('no commit')))
  assert.notEqual((await send(broker.address, topic)).errorCode, ERROR.NONE)
  assert.equal((await Scrape.of(broker)).sum('ended_runs_total', { cause: 'commit' }), 1)
})

test('lag follows commits and deleted records; objects show what is alive', async () => {
  await using broker = await Broker.start()
  const client = await WireClient.connect(broker.address)
  const topic = await createTopic(client, 'orders', 2)
  const both = [0, 1].map(partition => ({ topic, partition, bytes: batchBytes(THREE) }))
  for (let i = 0; i < 2; i++) await produce(client, 9, both)
  const lags = async (): Promise<object> =>
    (await Scrape.of(broker)).by('group', 'group_lag', { topic: 'orders' })
  for (const [group, offset] of Object.entries({ slow: 1, done: 6, ahead: 99, none: -1 })) {
    await commitOffset(client, group, 'orders', offset)
  }
  assert.deepEqual(await lags(), { slow: 5, done: 0, ahead: 0 })
  await deleteRecords(client, topic, 0, 3)
  assert.deepEqual(await lags(), { slow: 3, done: 0, ahead: 0 })
  const scrape = await Scrape.of(broker)
  const use = ['objects', 'object_bytes', 'object_used_bytes'].map(name => scrape.sum(name))
  assert.deepEqual(use, [2, 4 * BYTES, 3 * BYTES])

  assert.equal(scrape.sum('rebalances_total'), 0)
  await joinAlone(client, Buffer.alloc(0))
  assert.equal((await Scrape.of(broker)).sum('rebalances_total'), 1)
})

test('a read replica tells its own lag, that of its groups, and its reads', async () => {
  await using scene = await Scene.start()
  const topic = await scene.topic('orders', 'a', 'b', 'c')
  const { broker, client, refresh } = await scene.startReplica()
  await commitOffset(client, 'far', 'orders', 1)
  await read(broker.address, topic, 0)
  const behind = await Scrape.when(broker, now => now.sum('replica_lag_seconds') > 0.2)
  assert.deepEqual(behind.by('group', 'group_lag'), { far: 2 })
  assert.deepEqual(behind.by('topic', 'sent_records_total'), { orders: 3 })
  assert.ok(behind.sum('bucket_requests_total', { purpose: 'fetch' }) > 0)
  assert.ok(behind.sum('memory_bytes', { share: 'extent_cache' }) > 0)
  await scene.write(topic, 'd')
  await scene.ship()
  const refreshedAt = performance.now()
  await refresh()
  const current = await Scrape.of(broker)
  assert.deepEqual(current.by('group', 'group_lag'), { far: 3 })
  assert.ok(current.sum('replica_lag_seconds') <= (performance.now() - refreshedAt) / 1000 + 0.01)
})

test('in a cluster only the coordinator tells a lag, also of a partition that another leads', async () => {
  await using cluster = await Broker.startCluster()
  const brokers = [1, 2, 3].map(id => ({ metrics: () => cluster.metricsOf(id) }))
  const sums = async (name: string): Promise<number[]> =>
    (await Promise.all(brokers.map(Scrape.of))).map(scrape => scrape.sum(name))
  const topic = await create(cluster.addresses[0], 'orders')
  await cluster.produce('orders', [{ value: 'a' }, { value: 'b' }, { value: 'c' }])
  const leader = await cluster.leaderOf('orders', 0)
  const other = (leader % 3) + 1
  const group = await groupAt(cluster, other, 'group')
  assert.equal(await commit(cluster.addresses[other - 1], group, 'orders', 1), ERROR.NONE)
  await Scrape.when(brokers[other - 1], now => now.sum('group_lag') === 2)
  assert.deepEqual((await sums('group_lag')).sort(), [0, 0, 2])
  assert.deepEqual(await sums('shards_led'), [1, 1, 1])
  assert.deepEqual((await sums('objects')).sort(), [0, 0, 1])

  const store = cluster.storeOf(leader)
  await store.transferLeadership(store.shardOf({ topicId: topic.topicId, partition: 0 }), other)
  await Scrape.when(
    brokers[leader - 1],
    now => now.sum('ended_runs_total', { cause: 'leadership' }) > 0,
  )

  await cluster.kill(other)
  await assert.rejects(cluster.metricsOf(other), /does not run/)
  await cluster.kill(leader)
  // The last broker has no majority, and still answers.
  const last = await Scrape.of(brokers[5 - leader - other])
  assert.equal(last.all('objects').length, 1)
})
