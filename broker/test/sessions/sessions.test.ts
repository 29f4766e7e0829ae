/**
 * Goal: a fetch session costs only its changed partitions, hides no change, and has limits.
 * Method: a wire consumer whose partitions are quiet, and one event after the other.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Metastore } from 'waymark'
import { Broker } from '../../src/index.ts'
import { Logs } from '../../src/log/logs.ts'
import { PieceCache } from '../../src/log/read/piece-cache.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { FetchSession } from '../../src/sessions/fetch-session.ts'
import { FetchSessions } from '../../src/sessions/fetch-sessions.ts'
import { Scrape } from '../metrics/scrape.ts'
import { newBuffers } from '../support/buffers.ts'
import { call, until } from '../support/kit.ts'
import { createTopic, deleteTopic } from '../support/wire-client.ts'
import { bytesOf, Consumer } from './consumer.ts'

const WAIT = { minBytes: 1, maxWaitMs: 60_000 }
const TIMEOUT = { timeout: 50_000 }

async function quiet(broker: Broker, topic = 'a', partitions = 4): Promise<Consumer> {
  const consumer = (await Consumer.connect(broker.address)).assign(topic, partitions)
  await consumer.settle()
  assert.notEqual(consumer.session.id, 0)
  return consumer
}

function sessionsOf(broker: Broker, count: number): Promise<Scrape> {
  return Scrape.when(broker, scrape => scrape.sum('fetch_sessions') === count)
}

/** Resolves when the broker has the consumer's fetch, which then waits. */
async function waiting(t: TestContext, consumer: Consumer, limits: object = WAIT) {
  const { mock } = t.mock.method(Logs.prototype, 'get')
  const polling = consumer.poll(limits)
  await until('the fetch reads', () => mock.callCount() > 0)
  mock.restore()
  return { polling }
}

test('a record among quiet partitions costs the same for 20 as for 2000', TIMEOUT, async t => {
  const costs: number[] = []
  for (const partitions of [20, 2000]) {
    await using broker = await Broker.start({ topics: { a: { partitions } } })
    using consumer = await quiet(broker, 'a', partitions)
    const { polling } = await waiting(t, consumer)
    const { mock } = t.mock.method(Logs.prototype, 'get')
    await broker.produce('a', [{ value: 'tea', partition: 7 }])
    await polling
    assert.deepEqual(consumer.named, ['a-7'])
    await consumer.poll()
    assert.deepEqual([consumer.named, consumer.positions.get('a')?.get(7)], [[], 1])
    costs.push(mock.callCount())
    mock.restore()
  }
  assert.ok(costs[0] === costs[1] && costs[1] < 20, costs.join())
})

test('minBytes counts the records of partitions that wake one by one', TIMEOUT, async t => {
  await using broker = await Broker.start({ topics: { a: { partitions: 4 } } })
  using consumer = await quiet(broker)
  const { polling } = await waiting(t, consumer, { ...WAIT, minBytes: 2500 })
  for (const partition of [3, 1, 2])
    await broker.produce('a', [{ value: 'x'.repeat(1000), partition }])
  await polling
  assert.deepEqual(consumer.named.toSorted(), ['a-1', 'a-2', 'a-3'])
})

test('partitions take turns when the limit has room for one', async () => {
  await using broker = await Broker.start({ topics: { a: { partitions: 4 } } })
  using consumer = await quiet(broker)
  for (let i = 0; i < 12; i++) await broker.produce('a', [{ value: 'tea', partition: i % 4 }])
  for (let i = 0; i < 4; i++) await consumer.poll({ maxBytes: 1 })
  assert.deepEqual([...(consumer.positions.get('a')?.values() ?? [])], [1, 1, 1, 1])
})

/** A consumer that has read the two records of `a-3`, and a call that deletes the first. */
async function behindTwoRecords(broker: Broker) {
  const consumer = await quiet(broker)
  await broker.produce(
    'a',
    ['tea', 'milk'].map(value => ({ value, partition: 3 })),
  )
  await consumer.poll()
  const topics = [{ name: 'a', partitions: [{ partitionIndex: 3, offset: 1 }] }]
  return { consumer, moveStart: () => call(broker.address, 'DeleteRecords', 2, { topics }) }
}

test('a quiet partition tells its new start', TIMEOUT, async () => {
  await using broker = await Broker.start({ topics: { a: { partitions: 4 } } })
  const { consumer, moveStart } = await behindTwoRecords(broker)
  using _ = consumer
  await consumer.settle()
  await moveStart()
  assert.equal((await consumer.poll()).get('a-3')?.logStartOffset, 1)
})

test('a start that moves between a read and its response is told next', TIMEOUT, async t => {
  await using broker = await Broker.start({ topics: { a: { partitions: 4 } } })
  const { consumer, moveStart } = await behindTwoRecords(broker)
  using _ = consumer
  const { mock } = t.mock.method(
    FetchSession.prototype,
    'telling',
    function* (this: FetchSession, ...responses: Parameters<FetchSession['telling']>) {
      mock.restore()
      let hasMoved = false
      void moveStart().finally(() => {
        hasMoved = true
      })
      // A wide fetch pauses here by itself.
      while (!hasMoved) yield
      return yield* this.telling(...responses)
    },
  )
  await consumer.poll()
  assert.deepEqual(consumer.named, [])
  assert.equal((await consumer.poll()).get('a-3')?.logStartOffset, 1)
})

test('a deleted topic ends the wait, and its successor is read', TIMEOUT, async t => {
  await using broker = await Broker.start({ topics: { a: { partitions: 4 } } })
  using consumer = await quiet(broker)
  const { polling } = await waiting(t, consumer)
  await deleteTopic(broker.address, 'a')
  assert.equal((await polling).get('a-3')?.errorCode, ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  await createTopic(broker.address, 'a', 4)
  await consumer.settle()
  await broker.produce('a', [{ value: 'new', partition: 2 }])
  assert.equal((await consumer.poll()).get('a-2')?.highWatermark, 1)
})

test('a revoked right denies quiet partitions, and their fetch still waits', TIMEOUT, async t => {
  const topics = { a: { partitions: 4 }, b: {} }
  await using broker = await Broker.start({ topics, acls: { allowIfNoAcls: true } })
  using consumer = await quiet(broker)
  await consumer.assign('b', 1).settle()
  const creation = { resourceType: 2, resourceName: 'a', resourcePatternType: 3, host: '*' }
  const creations = [{ ...creation, principal: 'User:other', operation: 3, permissionType: 3 }]
  await call(broker.address, 'CreateAcls', 3, { creations })
  const denied = await consumer.poll()
  for (let i = 0; i < 4; i++) {
    assert.equal(denied.get(`a-${i}`)?.errorCode, ERROR.TOPIC_AUTHORIZATION_FAILED)
  }
  const { polling } = await waiting(t, consumer)
  await broker.produce('a', [{ value: 'secret', partition: 3 }])
  await broker.produce('b', [{ value: 'open' }])
  const read = [...(await polling)].filter(([, outcome]) => bytesOf(outcome) > 0)
  assert.deepEqual(
    read.map(([name]) => name),
    ['b-0'],
  )
})

test("a test's fault meets a quiet topic", async () => {
  await using broker = await Broker.start({ topics: { a: {}, b: { partitions: 4 } } })
  using consumer = await quiet(broker, 'a', 1)
  await consumer.assign('b', 4).settle()
  broker.fault({ api: 'Fetch', topic: 'b', error: 'KAFKA_STORAGE_ERROR', times: 1 })
  assert.equal((await consumer.poll()).get('b-3')?.errorCode, ERROR.KAFKA_STORAGE_ERROR)
  assert.equal((await consumer.poll()).get('b-3')?.errorCode, ERROR.NONE)
  broker.fault({ api: 'Fetch', error: 'INVALID_FETCH_SESSION_EPOCH', times: 1 })
  await consumer.poll()
  assert.equal(consumer.sent.errorCode, ERROR.INVALID_FETCH_SESSION_EPOCH)
  await sessionsOf(broker, 0)
})

test('a moved leader ends the wait, and is named', TIMEOUT, async t => {
  const status = t.mock.method(Metastore.prototype, 'status')
  await using cluster = await Broker.startCluster({ topics: { a: { partitions: 12 } } })
  const leader = await cluster.leaderOf('a', 0)
  const { topics } = await call(cluster.addresses[0], 'Metadata', 12, { topics: [{ name: 'a' }] })
  const [{ topicId, partitions }] = topics
  const led = partitions.filter(({ leaderId }) => leaderId === leader)
  using consumer = await Consumer.connect(cluster.addresses[leader - 1])
  consumer.version = 16
  consumer.positions.set(topicId, new Map(led.map(({ partitionIndex }) => [partitionIndex, 0])))
  await consumer.settle()
  const { polling } = await waiting(t, consumer)
  const next = (leader % 3) + 1
  const store = status.mock.calls[0].this as Metastore
  await store.transferLeadership(store.shardOf({ topicId, partition: 0 }), next)
  const { errorCode } = (await polling).get(`${topicId}-0`) ?? {}
  assert.equal(errorCode, ERROR.NOT_LEADER_OR_FOLLOWER)
  await until('the new leader is named', async () => {
    const outcome = (await consumer.poll()).get(`${topicId}-0`)
    return outcome?.currentLeader?.leaderId === next
  })
})

test('ids, epochs and topic ids are checked, and no other connection finds a session', async () => {
  await using broker = await Broker.start({ topics: { a: { partitions: 4 } } })
  using consumer = await quiet(broker)
  using other = await Consumer.connect(broker.address)
  const { id: sessionId, epoch: sessionEpoch } = consumer.session
  const codeOf = async (who: Consumer, changes: object): Promise<number> =>
    (await who.send({ sessionId, sessionEpoch, topics: [], ...changes })).errorCode
  assert.equal(await codeOf(other, {}), ERROR.FETCH_SESSION_ID_NOT_FOUND)
  assert.equal(await codeOf(other, { sessionEpoch: -1 }), ERROR.NONE)
  assert.equal(await codeOf(consumer, { sessionId: 0 }), ERROR.FETCH_SESSION_ID_NOT_FOUND)
  assert.equal(await codeOf(consumer, { sessionEpoch: 99 }), ERROR.INVALID_FETCH_SESSION_EPOCH)
  consumer.version = 13
  assert.equal(await codeOf(consumer, {}), ERROR.FETCH_SESSION_TOPIC_ID_ERROR)
  consumer.version = 12
  assert.equal(await codeOf(consumer, {}), ERROR.NONE)
  assert.equal(await codeOf(consumer, { sessionEpoch: -1 }), ERROR.NONE)
  await sessionsOf(broker, 0)
})

test('the second of two fetches with one epoch gets nothing, and no error', async () => {
  await using broker = await Broker.start({ topics: { a: { partitions: 4 } } })
  using consumer = await quiet(broker)
  const { id: sessionId, epoch: sessionEpoch } = consumer.session
  await consumer.poll()
  await broker.produce('a', [{ value: 'tea', partition: 2 }])
  const second = await consumer.send({ sessionId, sessionEpoch, topics: [] })
  assert.deepEqual([second.errorCode, second.sessionId, second.responses], [ERROR.NONE, 0, []])
  await consumer.poll()
  assert.deepEqual([consumer.named, consumer.session.id], [['a-2'], sessionId])
})

test('beyond their memory, clients get full fetches', async () => {
  const options = { topics: { a: { partitions: 400 } }, fetchSessionBytesMax: 100_000 }
  await using broker = await Broker.start(options)
  using first = await quiet(broker, 'a', 200)
  using second = (await Consumer.connect(broker.address)).assign('a', 200)
  assert.deepEqual([(await second.poll()).size, second.session.id], [200, 0])
  const scrape = await sessionsOf(broker, 1)
  assert.equal(scrape.sum('fetch_session_partitions'), 200)
  assert.ok(scrape.sum('memory_bytes', { share: 'fetch_sessions' }) <= 100_000)

  await first.assign('a', 400).poll()
  assert.equal(first.sent.errorCode, ERROR.FETCH_SESSION_ID_NOT_FOUND)
  assert.deepEqual([(await first.poll()).size, first.session.id], [400, 0])
  await second.settle()
  assert.equal((await sessionsOf(broker, 1)).sum('refused_fetch_sessions_total'), 3)
})

test('sessions borrow their memory from the read cache, and give it back', async t => {
  const lend = t.mock.method(PieceCache.prototype, 'lend')
  await using broker = await Broker.start({ topics: { a: { partitions: 200 } } })
  const consumer = await quiet(broker, 'a', 200)
  const usedBytes = (await sessionsOf(broker, 1)).sum('memory_bytes', { share: 'fetch_sessions' })
  const cache = lend.mock.calls[0].this as PieceCache
  assert.ok(usedBytes > 0)
  assert.equal(cache.sizeBytesMax, 2 ** 27 - usedBytes)
  consumer[Symbol.dispose]()
  await sessionsOf(broker, 0)
  assert.equal(cache.sizeBytesMax, 2 ** 27)
})

test('a read cache that lends memory evicts pieces, and keeps half of its share', async () => {
  const get = async () => new Uint8Array(9000)
  const cache = new PieceCache({ objects: { get } } as never, 40_000, newBuffers())
  const rangeOf = (i: number) => ({ objectId: `${i}`, position: 0, sizeBytes: 9000 })
  const kept = () => [0, 1, 2, 3].filter(i => cache.find(rangeOf(i)) !== undefined)
  for (let i = 0; i < 4; i++) await cache.read(rangeOf(i), 'topic', false).reading
  cache.lend(10_000)
  assert.deepEqual(kept(), [1, 2, 3])
  cache.lend(40_000)
  assert.deepEqual(kept(), [2, 3])
})

test('a limit of 0 turns sessions off', async () => {
  await using broker = await Broker.start({ topics: { a: {} }, fetchSessionBytesMax: 0 })
  using consumer = (await Consumer.connect(broker.address)).assign('a', 1)
  for (let i = 0; i < 2; i++) await consumer.poll()
  assert.deepEqual([consumer.session.id, consumer.named], [0, ['a-0']])
})

test('a session that is closed, emptied, replaced or idle keeps no log in memory', async t => {
  await using broker = await Broker.start({ topics: { a: { partitions: 4 } } })
  const [get, keep] = [
    t.mock.method(Logs.prototype, 'get'),
    t.mock.method(FetchSessions.prototype, 'keep'),
  ]
  const watchers = (): number => {
    const logs = new Set(get.mock.calls.map(({ result }) => result))
    return [...logs].reduce((sum, log) => sum + (log?.watchers.size ?? 0), 0)
  }
  const ends: ((consumer: Consumer) => unknown)[] = [
    consumer => consumer.client.close(),
    consumer => consumer.assign('a', 0).poll(),
    consumer => consumer.send({ sessionEpoch: 0 }).then(() => consumer.client.close()),
    () => {
      const sessions = keep.mock.calls[0].this as FetchSessions
      sessions.endIdle()
      assert.equal(sessions.count, 1)
      sessions.endIdle()
    },
  ]
  for (const end of ends) {
    using consumer = await quiet(broker)
    assert.equal(watchers(), 4)
    await end(consumer)
    const scrape = await sessionsOf(broker, 0)
    assert.deepEqual([watchers(), scrape.sum('memory_bytes', { share: 'fetch_sessions' })], [0, 0])
  }
})

for (const hasSession of [false, true]) {
  const kind = hasSession ? 'with' : 'without'
  test(`under a quota, no partition starves ${kind} a session`, TIMEOUT, async () => {
    const quotas = [{ user: '<default>', consumerByteRate: 100_000 }]
    await using broker = await Broker.start({ topics: { a: { partitions: 4 } }, quotas })
    for (let i = 0; i < 4 * 150; i++) {
      await broker.produce('a', [{ value: 'x'.repeat(10_000), partition: i % 4 }])
    }
    using consumer = (await Consumer.connect(broker.address)).assign('a', 4)
    for (let served = 0; served < 4; ) {
      const outcomes = hasSession ? await consumer.poll() : consumer.take(await consumer.send())
      if ([...outcomes.values()].some(outcome => bytesOf(outcome) > 0)) served++
    }
    const positions = [...(consumer.positions.get('a')?.values() ?? [])]
    assert.ok(Math.min(...positions) > 0 && Math.max(...positions) < 150, positions.join())
    assert.equal(consumer.session.id !== 0, hasSession)
  })
}

test("a limit of the client's own keeps the order of its request", async () => {
  await using broker = await Broker.start({ topics: { a: { partitions: 2 } } })
  for (let i = 0; i < 6; i++) await broker.produce('a', [{ value: 'tea', partition: i % 2 }])
  using consumer = (await Consumer.connect(broker.address)).assign('a', 2)
  for (let i = 0; i < 3; i++) consumer.take(await consumer.send({ maxBytes: 1 }))
  assert.deepEqual([...(consumer.positions.get('a')?.values() ?? [])], [3, 0])
})
