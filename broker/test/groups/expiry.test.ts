/**
 * Offsets expire by the rules of groups/expiry.ts. kafka/over-time compares them with Kafka.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PartitionRows } from '../../src/groups/partition-rows.ts'
import { holdKey, holdRow } from '../../src/groups/rows.ts'
import { Broker } from '../../src/index.ts'
import { call, commit, committed } from '../cluster/calls.ts'
import { until } from '../support/wire-client.ts'
import { Scene } from './scene.ts'

const DAY_MS = 86_400_000

async function pass(scene: Scene, days: number): Promise<void> {
  scene.now += days * DAY_MS
  await scene.groups.deleteIdle()
}

/** Each joins the group `g` as a consumer of `t`, and returns the call by which it leaves. */
const JOINS: Record<string, (scene: Scene) => Promise<() => Promise<unknown>>> = {
  async classic(scene) {
    const member = await scene.joinClassic('g')
    return () => scene.groups.leave('g', [member])
  },
  async consumer(scene) {
    await scene.beat('g')
    return () => scene.beat('g', { memberEpoch: -1 })
  },
  async 'consumer, by a pattern that has no target yet'(scene) {
    await scene.beat('g', { subscribedTopicNames: ['other'], subscribedTopicRegex: '[a-t]' })
    return () => scene.beat('g', { memberEpoch: -1 })
  },
}

for (const [protocol, join] of Object.entries(JOINS)) {
  test(`${protocol}: offsets stay while their topic is consumed, and 7 days more`, async t => {
    const scene = await Scene.open(t)
    await scene.commit('g', ['t-0', 'u-0'])
    const leave = await join(scene)
    await pass(scene, 6.9)
    assert.deepEqual(await scene.offsets('g'), ['t-0', 'u-0'])
    await pass(scene, 30)
    assert.deepEqual(await scene.offsets('g'), ['t-0'])
    await leave()
    await pass(scene, 4)
    // A commit keeps only its own offset, also for the next coordinator.
    await scene.commit('g', ['t-1'])
    await scene.restart()
    await pass(scene, 2.9)
    assert.deepEqual(await scene.offsets('g'), ['t-0', 't-1'])
    await pass(scene, 0.2)
    assert.deepEqual(await scene.offsets('g'), ['t-1'])
    await pass(scene, 4)
    assert.equal(await scene.groups.describe('g'), undefined)
  })

  test(`${protocol}: a group that was not read after a restart goes by its rows`, async t => {
    const scene = await Scene.open(t)
    await scene.commit('g', ['t-0', 'u-0'])
    await join(scene)
    await scene.restart()
    await pass(scene, 8)
    assert.equal(scene.groups.memory.usedBytes, 0)
    assert.deepEqual(await scene.offsets('g'), ['t-0'])
  })
}

test('a look for expired offsets reads a partition without groups once', async t => {
  const scene = await Scene.open(t)
  // After this look, the loop that ends sessions has nothing to read.
  await pass(scene, 1)
  const { mock } = t.mock.method(PartitionRows.prototype, 'groups')
  await pass(scene, 1)
  assert.equal(mock.callCount(), 64)
})

test('without members, offsets expire one by one, also by a retention of their own', async t => {
  const scene = await Scene.open(t)
  await scene.commit('g', ['t-0', 't-1'])
  await scene.commit('g', ['u-0'], DAY_MS)
  await scene.commit('g', ['u-1'], 30 * DAY_MS)
  await pass(scene, 2)
  assert.deepEqual(await scene.offsets('g'), ['t-0', 't-1', 'u-1'])
  await scene.commit('g', ['t-1'])
  await pass(scene, 6)
  assert.deepEqual(await scene.offsets('g'), ['t-1', 'u-1'])
  await pass(scene, 21)
  assert.deepEqual(await scene.offsets('g'), ['u-1'])
  await pass(scene, 1)
  assert.deepEqual(await scene.groups.list(), new Map())
})

test('while subscriptions are not known, only the offsets of deleted topics go', async t => {
  const scene = await Scene.open(t)
  scene.topics.set('gone', 1)
  const ids = ['connect', 'unreadable']
  for (const id of ids) await scene.commit(id, ['u-0', 'gone-0'])
  await scene.joinClassic('connect', { protocolType: 'connect' })
  await scene.joinClassic('unreadable', { protocols: [{ name: 'r', metadata: Buffer.of(1) }] })
  scene.topics.delete('gone')
  await pass(scene, 30)
  for (const id of ids) assert.deepEqual(await scene.offsets(id), ['u-0'], id)
})

test('no topic counts as deleted while the topics cannot be read', async t => {
  const registry = { refresh: () => Promise.reject(new Error('no majority')), byId() {} }
  const scene = await Scene.open(t, { registry })
  await scene.commit('g', ['t-0'])
  await assert.rejects(pass(scene, 0), /no majority/)
  assert.deepEqual(await scene.offsets('g'), ['t-0'])
})

test('a transaction keeps its offsets and its group, and a leftover of one does not', async t => {
  const scene = await Scene.open(t, { retentionMs: DAY_MS })
  const topics = [{ topicId: scene.idOf('t'), partitions: [0] }]
  const hold = holdRow.encode({
    transactionalId: 'x',
    producerId: 1,
    number: 1,
    time: scene.now,
    topics,
  })
  await scene.commit('g', ['t-0', 't-1'])
  await scene.commit('new', [])
  for (const id of ['g', 'new']) await scene.rowsOf(id).put(holdKey(id, 1), hold)
  await pass(scene, 6)
  assert.deepEqual(await scene.offsets('g'), ['t-0'])
  assert.equal((await scene.groups.describe('new'))?.state, 'Empty')
  await pass(scene, 1)
  assert.deepEqual(await scene.groups.list(), new Map())
  assert.equal(await scene.rowsOf('new').get(holdKey('new', 1)), undefined)
})

for (const place of ['t-0', 'u-0']) {
  test(`a commit of ${place} just before the deletion stays, with its group`, async t => {
    const scene = await Scene.open(t)
    await scene.commit('g', ['t-0', 't-1'])
    scene.before.batch = () => scene.commit('g', [place])
    await pass(scene, 8)
    await scene.restart()
    assert.deepEqual(await scene.offsets('g'), [place])
    assert.equal((await scene.groups.describe('g'))?.state, 'Empty')
  })
}

test('groups share their writes, and a large one has several', async t => {
  const scene = await Scene.open(t)
  await Promise.all(Array.from({ length: 640 }, (_, i) => scene.commit(`g${i}`, ['t-0'])))
  await scene.restart()
  scene.writes = 0
  await pass(scene, 8)
  assert.deepEqual([scene.writes, scene.groups.memory.usedBytes], [64, 0])
  assert.deepEqual(await scene.groups.list(), new Map())

  const long = 'g'.repeat(1024)
  for (const name of ['t', 'u']) {
    await scene.commit(
      long,
      Array.from({ length: 2500 }, (_, i) => `${name}-${i}`),
    )
  }
  await pass(scene, 8)
  assert.deepEqual(await scene.offsets(long), [])
})

test('a broker obeys and shows its option, and the lag goes with the offset', async () => {
  const topics = { t: { records: [{ value: 'a' }], configs: { 'retention.ms': -1 } } }
  await using broker = await Broker.start({ topics, offsetsRetentionMs: 40 * DAY_MS })
  const resource = { resourceType: 4, resourceName: '1' }
  const resources = [{ ...resource, configurationKeys: ['offsets.retention.minutes'] }]
  const { results } = await call(broker.address, 'DescribeConfigs', 4, { resources })
  assert.equal(results[0].configs[0].value, '57600')
  await commit(broker.address, 'g', 't', 0)
  await broker.advanceTime(39 * DAY_MS)
  assert.deepEqual(await committed(broker.address, 'g', 't'), { offset: 0 })
  await broker.advanceTime(DAY_MS)
  assert.deepEqual(await committed(broker.address, 'g', 't'), { offset: -1 })
  assert.doesNotMatch(await broker.metrics(), /^waymark_broker_group_lag\{/m)
  await assert.rejects(Broker.start({ offsetsRetentionMs: 999 }), /offsetsRetentionMs/)
})

test('offsets expire without a call', async t => {
  const scene = await Scene.open(t, { retentionMs: 1000 })
  await scene.commit('g', ['t-0'])
  scene.now += 1000
  await until('the offset is gone', async () => (await scene.offsets('g')).length === 0)
})
