/**
 * Goal: a broker gives up waiting only when it is cut off, and never calls an unknown write failed.
 * Method: real brokers, whose calls of the metastore hang, lose their outcome, or are recorded.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metastore, MetastoreError } from 'waymark'
import { IsolationWatch, WAITING_CHECKS } from '../../src/cluster/isolation.ts'
import { Listener } from '../../src/network/listener.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { TopicRegistry } from '../../src/topics/registry.ts'
import { Fence, unfenced } from '../../src/topics/writes.ts'
import { Scene as ReplicaScene } from '../replica/scene.ts'
import { RECORD_OBJECTS, startBroker, startCluster, until } from '../support/kit.ts'
import { WireClient } from '../support/wire-client.ts'
import { call, commit, create, endOf, listedBy, send, TIMEOUT } from './calls.ts'
import { Members } from './members.ts'

const PRODUCER = { transactionalId: 'id', transactionTimeoutMs: 60_000 }

async function topicsAt(client: WireClient): Promise<unknown[]> {
  const { topics } = await client.call('Metadata', 12, {
    ...{ topics: null, allowAutoTopicCreation: false },
    ...{ includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false },
  })
  return topics
}

function hang(): Promise<never> {
  return new Promise(() => {})
}

test('a broker lets its clients go when it is cut off, and not while slow', TIMEOUT, async t => {
  await using members = await Members.open(true)
  const [{ store, address }] = await Promise.all(
    [2000, 5000, 5000].map((electionTimeoutMs, i) => {
      const metastore = { ...members.metastoreOf(i + 1, { electionTimeoutMs }), shards: 1 }
      return members.start(i + 1, { metastore })
    }),
  )
  await until('broker 1 leads', () => store.leaderOf(0)?.nodeId === 1)
  const topic = await create(address, 'topic')
  using early = await WireClient.connect(address)
  using idle = await WireClient.connect(address)
  const checks = t.mock.method(IsolationWatch.prototype, 'check').mock
  const upload = members.bucket.hold({ method: 'put', key: RECORD_OBJECTS })
  const slow = send(address, topic)
  await upload.reached()
  const watches = () => new Set(checks.calls.map(one => one.this as IsolationWatch))
  await until('each broker has checked', () => watches().size === 3)
  for (const watch of watches()) for (let i = 0; i < 2 * WAITING_CHECKS; i++) watch.check()
  upload.end()
  assert.equal((await slow).errorCode, ERROR.NONE)

  // No timeout of the metastore can end these requests.
  const calls = [
    t.mock.method(Fence.prototype, 'addObjects', hang),
    t.mock.method(TopicRegistry.prototype, 'create', hang),
  ]
  const closing = t.mock.method(Listener.prototype, 'closeWaitingSince', () => 0)
  const [sending, creating] = [send(address, topic), create(address, 'other')]
  await until('both wait', () => calls.every(({ mock }) => mock.callCount() > 0))
  members.cut(true)
  // A producer is let go also by a broker that closes nothing, since it has other shards.
  assert.equal((await sending).errorCode, ERROR.REQUEST_TIMED_OUT)
  closing.mock.restore()
  await assert.rejects(creating, /closed the connection/)
  assert.deepEqual(await listedBy(address), [1, 2, 3])

  // Only a new connection gets Metadata without leaders, and only once.
  await assert.rejects(topicsAt(early), /closed the connection/)
  using late = await WireClient.connect(address)
  assert.equal((await topicsAt(late)).length, 1)
  await assert.rejects(topicsAt(late), /closed the connection/)

  members.cut(false)
  // Another member may name the leader before broker 1 is connected to it.
  await until('broker 1 reaches a leader', () =>
    store.members().some(one => one.isConnected && one.nodeId === store.leaderOf(0)?.nodeId),
  )
  for (const watch of watches()) watch.check()
  assert.equal((await topicsAt(idle)).length, 1)
})

test('a single broker and its read replica are never isolated', TIMEOUT, async t => {
  await using scene = await ReplicaScene.start()
  const replica = await scene.startReplica()
  scene.view.fail()
  const closeWaitingSince = t.mock.fn(() => 0)
  for (const { store } of [scene.source.broker, replica.broker]) {
    const member = { store, nodeId: 1, logger: console, leadership: {} }
    const watch = new IsolationWatch(member, { closeWaitingSince })
    for (let i = 0; i < 2 * WAITING_CHECKS; i++) watch.check()
  }
  assert.equal(closeWaitingSince.mock.callCount(), 0)
})

test('a write with an unknown outcome is never reported as failed', TIMEOUT, async t => {
  const topics = { plain: {}, fast: { configs: { 'waymark.acknowledge': 'log' } } }
  await using kit = await startBroker({ topics, acls: { allowIfNoAcls: true } })
  const { address } = kit.broker
  for (const name of ['plain', 'fast']) await kit.produce(name)
  await call(address, 'InitProducerId', 4, PRODUCER)
  const lose = () => Promise.reject(new MetastoreError('INDETERMINATE', 'the outcome is lost'))
  for (const name of ['write', 'compareAndWrite'] as const)
    t.mock.method(Fence.prototype, name, lose)
  for (const name of ['setStartOffset', 'compareAndWrite'] as const)
    t.mock.method(unfenced, name, lose)
  const cut = { name: 'plain', partitions: [{ partitionIndex: 0, offset: 1 }] }
  const created = { name: 'new', numPartitions: 1, replicationFactor: 1 }
  const grown = { name: 'plain', count: 2, assignments: null }
  const resource = { resourceType: 2, resourceName: 'plain' }
  const acl = { resourcePatternType: 3, host: '*', principal: 'User:a', operation: 3 }
  const creations = [{ ...resource, ...acl, permissionType: 3 }]
  const outcomes = [
    await kit.produce('fast'),
    (await call(address, 'DeleteRecords', 2, { topics: [cut] })).topics[0].partitions[0],
    (await call(address, 'CreateTopics', 7, { topics: [created] })).topics[0],
    (await call(address, 'CreatePartitions', 3, { topics: [grown] })).results[0],
    (await call(address, 'AlterConfigs', 2, { resources: [resource] })).responses[0],
    (await call(address, 'CreateAcls', 3, { creations })).results[0],
    (await call(address, 'DeleteTopics', 4, { topicNames: ['plain'] })).responses[0],
  ].map(({ errorCode }) => errorCode)
  assert.deepEqual(outcomes, new Array(outcomes.length).fill(ERROR.REQUEST_TIMED_OUT))
  // Clients retry a coordinator's request after this error, and assume nothing.
  const { errorCode } = await call(address, 'InitProducerId', 4, PRODUCER)
  assert.equal(errorCode, ERROR.COORDINATOR_NOT_AVAILABLE)
  assert.equal(await commit(address, 'group', 'plain', 1), ERROR.COORDINATOR_NOT_AVAILABLE)
  t.mock.reset()
})

test('the waits for the metastore grow with the election timeout', TIMEOUT, async t => {
  const opens = t.mock.method(TopicRegistry, 'open').mock
  const refreshes = t.mock.method(TopicRegistry.prototype, 'refreshAfter').mock
  const rounds = t.mock.method(Metastore.prototype, 'catchUp').mock
  const shipments = t.mock.method(Metastore.prototype, 'shipTail').mock
  const writes = t.mock.method(unfenced, 'compareAndWrite').mock
  const metastore = { shards: 1, cluster: { electionTimeoutMs: 4000 } }
  await using kit = await startCluster({ metastore })
  await kit.createTopic('topic')
  await kit.produce('topic')
  const address = await kit.leaderAt('topic')
  await endOf(address, 'topic')
  await call(address, 'InitProducerId', 4, PRODUCER)
  await kit.cluster.stop(await kit.cluster.leaderOf('topic', 0))
  /** The distinct limits, in election timeouts. */
  const limits = (all: (number | undefined)[]): number[] =>
    [...new Set(all)].flatMap(ms => (ms === undefined ? [] : ms / 4000)).sort((a, b) => a - b)
  assert.deepEqual(limits(opens.calls.map(one => one.arguments[2]?.timeoutMs)), [5])
  assert.equal(limits(refreshes.calls.map(one => one.arguments[1]))[0], 1)
  assert.deepEqual(limits(rounds.calls.map(one => one.arguments[1]?.timeoutMs)), [3])
  assert.deepEqual(limits(shipments.calls.map(one => one.arguments[0]?.timeoutMs)), [2, 10, 30])
  assert.deepEqual(limits(writes.calls.map(one => one.arguments[3]?.timeoutMs)), [10])
})
