/**
 * Goal: requests share Raft rounds, and still see all that was acknowledged before they arrived.
 * Method: three brokers, whose metrics count the confirmations of reads.
 * @slow
 */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { Leadership } from '../../src/cluster/leadership.ts'
import { GroupsPartition } from '../../src/groups/groups-partition.ts'
import type { Broker, BrokerOptions } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { registryOf } from '../../src/topics/home.ts'
import { TopicRegistry } from '../../src/topics/registry.ts'
import { END, until, WireClient } from '../support/wire-client.ts'
import { create, endOf, read, send, TIMEOUT } from './calls.ts'
import { Members } from './members.ts'

const REQUESTS = 200
/** Election timeouts. With the second ones, broker 1 never steps down by itself. */
const STEADY = [3000, 3000, 3000]
const STUBBORN = [600_000, 1000, 1000]

// A new leader's timer looks for silent group members, with 64 rounds that belong to no request.
mock.method(GroupsPartition.prototype, 'endSessions', async () => 0)

async function list(client: WireClient, partitionIndex = 0, timestamp = -1, name = 'topic') {
  const topics = [{ name, partitions: [{ ...END, partitionIndex, timestamp }] }]
  const answer = await client.call('ListOffsets', 7, { replicaId: -1, isolationLevel: 0, topics })
  const [{ errorCode, offset }] = answer.topics[0].partitions
  return { errorCode, offset }
}

function pipelined<T>(request: (i: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: REQUESTS }, (_, i) => request(i)))
}

async function roundsOf({ store }: Broker, work: () => Promise<unknown>): Promise<number> {
  const count = async (): Promise<number> =>
    Number(/^waymark_read_confirmations_total\S* (\d+)$/m.exec(await store.metrics())?.[1])
  const before = await count()
  await work()
  return (await count()) - before
}

/** Broker 1 leads the only shard. */
async function startLed(members: Members, timeoutsMs: number[], options: BrokerOptions = {}) {
  const brokers = await Promise.all(
    timeoutsMs.map((electionTimeoutMs, i) => {
      const metastore = members.metastoreOf(i + 1, { electionTimeoutMs, heartbeatIntervalMs: 50 })
      return members.start(i + 1, { ...options, metastore: { ...metastore, shards: 1 } })
    }),
  )
  await until('broker 1 leads', async () => brokers[0].store.leaderOf(0)?.nodeId === 1)
  return brokers
}

test('pipelined requests share their rounds', TIMEOUT, async t => {
  await using members = await Members.open()
  const [leader, follower] = await startLed(members, STEADY, { cacheBytesMax: 1 })
  const topic = await create(leader.address, 'topic', REQUESTS)
  for (const time of [30, 90, 60]) await send(leader.address, topic, 0, { timestamps: [time] })
  using client = await WireClient.connect(leader.address)
  const expectFew = async (what: string, request: (i: number) => Promise<unknown>, at = leader) => {
    const rounds = await roundsOf(at, () => pipelined(request))
    t.diagnostic(`${what}: ${rounds} rounds for ${REQUESTS} requests`)
    assert.ok(rounds > 0 && rounds <= 0.25 * REQUESTS, `${what}: ${rounds} rounds`)
  }

  await expectFew('the ends of partitions that are not in memory', async i => {
    assert.deepEqual(await list(client, i), { errorCode: 0, offset: i === 0 ? 3 : 0 })
  })
  for (const [time, offset] of [
    [-1, 3],
    [-2, 0],
    [-3, 1],
    [50, 1],
  ]) {
    await expectFew(`the time ${time}`, async () => {
      assert.deepEqual(await list(client, 0, time), { errorCode: 0, offset })
    })
  }
  await expectFew('OffsetForLeaderEpoch', async () => {
    const leaderEpoch = leader.store.leaderOf(0)?.term ?? -1
    const topics = [
      { topic: 'topic', partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch }] },
    ]
    const answer = await client.call('OffsetForLeaderEpoch', 4, { replicaId: -1, topics })
    assert.equal(answer.topics[0].partitions[0].endOffset, 3)
  })
  using stray = await WireClient.connect(follower.address)
  await expectFew('the registry on a follower', () => list(stray), follower)

  const lookups = t.mock.method(leader.store, 'findByOffsetsInto').mock
  const fetches = 40
  const rounds = await roundsOf(leader, async () => {
    for (let i = 0; i < fetches; i++)
      assert.ok((await read(leader.address, topic, 0)).records.length > 0)
  })
  assert.ok(lookups.callCount() >= fetches, 'the records are a backlog')
  assert.ok(rounds < fetches / 2, `${rounds} rounds for fetches`)
})

test("a lone request has a round of its own, beside the registry's", TIMEOUT, async t => {
  await using members = await Members.open()
  const [leader] = await startLed(members, STEADY)
  await create(leader.address, 'topic')
  using client = await WireClient.connect(leader.address)
  const rounds = t.mock.method(leader.store, 'catchUp').mock
  const { refreshAfter } = TopicRegistry.prototype
  const begunByRefresh: number[] = []
  t.mock.method(
    TopicRegistry.prototype,
    'refreshAfter',
    async function (this: TopicRegistry, arrival: number, timeoutMs: number) {
      await refreshAfter
        .call(this, arrival, timeoutMs)
        .finally(() => begunByRefresh.push(rounds.callCount()))
    },
  )
  for (let i = 0; i < 3; i++) assert.deepEqual(await list(client), { errorCode: 0, offset: 0 })
  assert.deepEqual(begunByRefresh, [1, 2, 3])
})

test(
  'a paused leader whose round succeeds after it was deposed gives no offset',
  TIMEOUT,
  async t => {
    await using members = await Members.open(true)
    const [old, ...others] = await startLed(members, STUBBORN)
    // Only Raft is to be so patient. The broker keeps its usual limits.
    Object.defineProperty(old.store, 'electionTimeoutMs', { value: 1000 })
    const topic = await create(old.address, 'topic')
    await until(
      'broker 1 has the log',
      async () => (await endOf(old.address, 'topic')).offset === 0,
    )
    members.cut(true)
    await until('another leader has taken a record', async () => {
      const next = others.find(({ store }, i) => store.leaderOf(0)?.nodeId === i + 2)
      return next !== undefined && (await send(next.address, topic)).errorCode === ERROR.NONE
    })

    // The pause ends when both requests have the old log, and wait for their rounds.
    const confirmations = t.mock.method(Leadership.prototype, 'confirmLog').mock
    const catchUp = old.store.catchUp.bind(old.store)
    let succeeded = 0
    t.mock.method(old.store, 'catchUp', async (shard: number) => {
      await until('the requests wait', async () => confirmations.callCount() === 2)
      members.cut(false)
      await until('a round succeeds', () =>
        catchUp(shard).then(
          () => true,
          () => false,
        ),
      )
      succeeded++
    })
    const answers = await Promise.all([endOf(old.address, 'topic'), read(old.address, topic, 1)])
    for (const { errorCode } of answers) assert.equal(errorCode, ERROR.NOT_LEADER_OR_FOLLOWER)
    assert.ok(succeeded > 0)
  },
)

test("a broker without a replica of the registry's shard shares its reads", TIMEOUT, async t => {
  // Only a request brings a copy up to date.
  t.mock.method(TopicRegistry.prototype, 'poll', async () => {})
  await using members = await Members.open()
  const brokers = await Promise.all(
    [1, 2, 3].map(id => {
      const metastore = members.metastoreOf(id, { replicationFactor: 1, electionTimeoutMs: 2000 })
      return members.start(id, { metastore: { ...metastore, shards: 3 } })
    }),
  )
  const { shard } = registryOf(brokers[0].store)
  const at = brokers.findIndex(({ store }, i) => store.leaderOf(shard)?.nodeId === i + 1)
  const strangerId = ((at + 1) % 3) + 1
  const { store, address } = brokers[strangerId - 1]
  await assert.rejects(store.catchUp(shard), /no replica/)
  using client = await WireClient.connect(address)
  const refreshes = t.mock.method(TopicRegistry.prototype, 'refresh').mock
  for (const name of ['first', 'second']) {
    const { topicId } = await create(brokers[at].address, name, 64)
    const led = store
      .shardsOfTopic(topicId, 64)
      .findIndex(one => store.leaderOf(one)?.nodeId === strangerId)
    refreshes.resetCalls()
    const answers = await pipelined(() => list(client, led, -1, name))
    // On a busy machine the first read may time out, which clients retry.
    assert.ok(answers.every(({ errorCode }) => errorCode !== ERROR.UNKNOWN_TOPIC_OR_PARTITION))
    assert.deepEqual(answers.at(-1), { errorCode: 0, offset: 0 })
    const reads = refreshes.calls.filter(call => call.arguments.length > 0).length
    assert.ok(reads > 0 && reads <= 0.25 * REQUESTS, `${reads} reads`)
  }
})
