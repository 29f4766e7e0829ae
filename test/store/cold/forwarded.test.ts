/**
 * Goal: calls through a follower wait for each other no more than calls on the leader, keep their
 * priority, and are cancelled. Method: two nodes, and a bucket that holds the gets of tables.
 * @slow
 */
import assert from 'node:assert/strict'
import { after, before, mock, test } from 'node:test'
import { Formula } from '../../../bench/cold/formula.ts'
import { Metastore, type ReadOptions, type TopicPartition } from '../../../src/index.ts'
import { ConfirmedReads } from '../../../src/main/cluster/confirmed-reads.ts'
import { UNCONFIRMED } from '../../../src/main/shard/read-route.ts'
import { IoPool } from '../../../src/main/threads/io-pool.ts'
import { TABLE_GETS, TestBucket } from '../../support/test-bucket.ts'
import { until } from '../../support/until.ts'
import { leadBy } from '../cluster/calls.ts'
import { TestCluster } from '../cluster/test-cluster.ts'
import { keyOf, NOTHING_CACHED, PLACES, VALUE, writeRows } from './block-rows.ts'
import { TABLE_ANSWERS } from './scene.ts'

const AT_LEADER = { consistency: 'leader' } as const
const NOTE = Uint8Array.of(1)

// A follower serves such reads itself if its confirmation is quick. Here it always forwards them.
const { confirm } = ConfirmedReads.prototype
const FAILED = Promise.resolve(UNCONFIRMED)
ConfirmedReads.prototype.confirm = function (shard, isOptional) {
  return isOptional ? FAILED : confirm.call(this, shard, isOptional)
}

const bucket = new TestBucket()
const tasks = mock.method(IoPool.prototype, 'run')
let cluster: TestCluster
let follower: Metastore
let cold: TopicPartition
let other: TopicPartition
let rehearsed: unknown[]

/** The priorities of the fetches since the last call. */
function takePriorities(): unknown[] {
  const all = tasks.mock.calls.map(call => call.arguments[0])
  tasks.mock.resetCalls()
  const fetches = all.filter(({ type }) => type === 'fetchBlocks' || type === 'openTable')
  return [...new Set(fetches.map(({ priority }) => priority))]
}

before(async () => {
  let rehearsals = 0
  const nothing = (): void => {}
  const debug = (_: object, message?: string): void => {
    if (message?.includes('has warmed its cache')) rehearsals++
  }
  const logger = { debug, info: nothing, warn: nothing, error: nothing }
  const options = { ...NOTHING_CACHED, objectStore: bucket, shards: 1, logger }
  // No election, and no return to the usual leader, within the tests.
  const settings = { cluster: { electionTimeoutMs: 3000, replicationFactor: 2 } }
  cluster = await TestCluster.start(2, { ...options, writeOrder: 'partition' }, settings)
  await leadBy(cluster.node(1), 1)
  follower = cluster.node(2)
  // A rehearsal reads the heads of logs.
  const formula = new Formula('11111111-1111-4111-8111-111111111111', 1, 1, 1)
  const [objectId] = await follower.preregisterObjects(formula.tp(0), 1)
  await follower.addObjects(formula.commit([0], 0, objectId))
  cold = (await writeRows(cluster.node(1)))[0]
  other = { ...cold, partition: cold.partition + 1 }
  await until('the follower has rehearsed', () => rehearsals > 0)
  rehearsed = takePriorities()
  await follower.records('r').get(cold, keyOf(0), AT_LEADER)
})

after(() => cluster[Symbol.asyncDispose]())

test("a follower's rehearsal is upkeep", () => {
  assert.deepEqual(rehearsed, ['upkeep'])
})

test('a write that waits for the bucket holds up no answer to the writes of its turn', async () => {
  await using attached = await Metastore.attach(follower.share())
  for (const store of [follower, attached]) {
    const rows = store.records('r')
    using held = bucket.hold(TABLE_ANSWERS)
    const earlier = rows.put(other, 'earlier', NOTE)
    const parked = rows.batch(cold, [], { expect: [{ key: keyOf(7), value: VALUE }] })
    const later = Array.from({ length: 20 }, (_, i) => rows.put(other, `later ${i}`, NOTE))
    const refused = rows.batch(other, [], { expect: [{ key: 'earlier', value: VALUE }] })
    await Promise.all([earlier, ...later, assert.rejects(refused, { code: 'CONFLICT' })])
    assert.deepEqual(Buffer.from((await rows.get(other, 'later 19')) ?? []), Buffer.from(NOTE))
    await held.reached()
    held.end()
    await parked
  }
})

test('a forwarded read keeps its priority, and fetches nothing after its end', async () => {
  await using attached = await Metastore.attach(follower.share())
  for (const store of [follower, attached]) {
    const rows = store.records('r')
    using held = bucket.hold(TABLE_ANSWERS)
    const abort = new AbortController()
    const options: ReadOptions = { ...AT_LEADER, priority: 'backlog', signal: abort.signal }
    const before = bucket.count(TABLE_GETS)
    takePriorities()
    const reads = Array.from({ length: 60 }, (_, i) =>
      assert.rejects(rows.get(cold, keyOf(1 + i), options), { name: 'AbortError' }),
    )
    await held.reached(PLACES)
    abort.abort()
    await Promise.all(reads)
    // The leader's worker has heard of the ends when it answers this.
    await rows.put(other, 'note', NOTE)
    held.end()
    await rows.get(cold, keyOf(0), { ...AT_LEADER, priority: 'backlog' })
    assert.equal(bucket.count(TABLE_GETS) - before, PLACES + 1)
    assert.deepEqual(takePriorities(), ['backlog'])
  }
})

test('forwarded reads that fill their connection leave room for a write', async () => {
  const rows = follower.records('r')
  using held = bucket.hold(TABLE_ANSWERS)
  const reads = Array.from({ length: 1024 }, () => rows.get(cold, keyOf(9), AT_LEADER))
  await held.reached()
  // This one waits for room.
  reads.push(rows.get(cold, keyOf(9), AT_LEADER))
  await rows.put(other, 'note', NOTE)
  held.end()
  await Promise.all(reads)
})
