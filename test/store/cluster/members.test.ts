/**
 * Goal: members are added and removed while the cluster works, and leadership spreads over them.
 * Method: whole clusters in one process, over loopback.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { Metastore } from '../../../src/index.ts'
import { until } from '../../support/until.ts'
import { settledLeadersOf } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const topicId = randomUUID()
const places = Array.from({ length: 8 }, (_, partition) => ({ topicId, partition }))
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

async function putAll(node: Metastore, key: string): Promise<void> {
  await Promise.all(places.map(tp => node.records('k').put(tp, key, bytes(key))))
}

async function expectAll(node: Metastore, key: string): Promise<void> {
  for (const tp of places) assert.deepEqual(await node.records('k').get(tp, key), bytes(key))
}

async function leaders(node: Metastore): Promise<(number | null)[]> {
  return (await node.status()).shards.map(({ leader }) => leader)
}

test('a dead node is replaced by a new one, which has everything', {
  timeout: 90_000,
}, async () => {
  await using cluster = await TestCluster.start(3, { memtableBytesMax: 65_536 })
  await putAll(cluster.node(1), 'before')
  await cluster.node(1).flush()
  await putAll(cluster.node(2), 'behind')
  await cluster.close(3)
  const added = await cluster.join()
  await cluster.node(1).changeMembers({ add: [added], remove: [3] })
  await putAll(cluster.node(2), 'after')
  const fresh = cluster.node(added.nodeId)
  for (const key of ['before', 'behind', 'after']) await expectAll(fresh, key)
  // With it and one other node the cluster continues.
  await cluster.close(1)
  await putAll(fresh, 'last')
  await expectAll(cluster.node(2), 'last')
})

test('a new member gets the whole log, votes and leads; waits at the old one end', {
  timeout: 90_000,
}, async () => {
  await using cluster = await TestCluster.start(3)
  await putAll(cluster.node(1), 'before')
  const added = await cluster.join()
  const waits = [undefined, { timeoutMs: 80_000 }].map(options =>
    assert.rejects(cluster.node(3).waitForSequence(0, 1e9, options), {
      code: 'UNAVAILABLE',
      message: /no replica/,
    }),
  )
  await cluster.node(1).changeMembers({ add: [added], remove: [3] })
  await Promise.all(waits)
  await cluster.close(3)
  await cluster.close(1)
  const fresh = cluster.node(added.nodeId)
  await putAll(fresh, 'after')
  await until('it leads where it is told to', async () => {
    await Promise.all([0, 1].map(i => fresh.transferLeadership(i, added.nodeId).catch(() => {})))
    return (await leaders(fresh)).every(leader => leader === added.nodeId)
  })
  await putAll(fresh, 'led')
  for (const key of ['before', 'after', 'led']) await expectAll(cluster.node(2), key)
})

test('a node learns that its replica has moved away while it was down', {
  timeout: 90_000,
}, async () => {
  await using cluster = await TestCluster.start(3, { shards: 4 })
  await putAll(cluster.node(1), 'before')
  await cluster.close(3)
  // The voters of shard 3 are 4, 1 and 2 from now on.
  await cluster.node(1).changeMembers({ add: [await cluster.join()] })
  const back = await cluster.open(3)
  const roles = async (): Promise<string[]> =>
    (await back.status()).shards.map(({ role }) => (role === 'leader' ? 'follower' : role))
  await until('node 3 knows that it has no replica of shard 3', async () => {
    return String(await roles()) === 'follower,follower,follower,none'
  })
  await putAll(back, 'after')
  await expectAll(back, 'after')
})

test('a member that is down does not hold up a change that can do without it', {
  timeout: 90_000,
}, async () => {
  await using cluster = await TestCluster.start(4, { shards: 8 })
  await putAll(cluster.node(1), 'before')
  await cluster.close(3)
  const added = await cluster.join()
  const fresh = cluster.node(added.nodeId)
  // The call is made at a new node that is no member yet.
  await fresh.changeMembers({ add: [added] })
  await putAll(fresh, 'after')
  // With five members, the last shard is also on node 3.
  await cluster.open(3)
  await cluster.node(1).changeMembers({})
  assert.notEqual((await cluster.node(3).status()).shards[7].role, 'none')
  await fresh.changeMembers({ remove: [added.nodeId] })
  await cluster.close(added.nodeId)
  for (const key of ['before', 'after']) await expectAll(cluster.node(3), key)
})

test('a member that leaves hands over what it led', { timeout: 90_000 }, async () => {
  await using cluster = await TestCluster.start(4)
  await putAll(cluster.node(1), 'before')
  await cluster.node(2).changeMembers({ remove: [1] })
  await cluster.close(1)
  await putAll(cluster.node(4), 'after')
  await expectAll(cluster.node(3), 'before')
  assert.ok(!(await leaders(cluster.node(2))).includes(1))
})

test('leadership spreads over the nodes, and goes where it is told', {
  timeout: 90_000,
}, async () => {
  await using cluster = await TestCluster.start(3, { shards: 6 })
  const [one] = [cluster.node(1)]
  await until('every node leads two shards', async () => {
    const found = await leaders(one)
    return [1, 2, 3].every(id => found.filter(leader => leader === id).length === 2)
  })
  await one.transferLeadership(0, 2)
  await putAll(one, 'a')
  await assert.rejects(one.transferLeadership(0, 9), { code: 'INVALID_REQUEST' })
})

test('a dataDir can only be opened as the node that made it', { timeout: 60_000 }, async () => {
  await using cluster = await TestCluster.start(2)
  await cluster.close(2)
  const options = { dataDir: cluster.directoryOf(2), objectStore: cluster.bucket }
  await assert.rejects(Metastore.open(options), {
    code: 'INVALID_REQUEST',
    message: /belongs to node 2, not to a cluster of one/,
  })
  await cluster.close(1)
  await assert.rejects(cluster.open(1, { dataDir: cluster.directoryOf(2) }), {
    code: 'INVALID_REQUEST',
    message: /cluster.nodeId: .* belongs to node 2, not to node 1/,
  })
})

// The simulation measures how long it takes: test/simulation/core/failover.test.ts.
test('shards that a closed node led get another leader', { timeout: 60_000 }, async () => {
  await using nodes = await TestCluster.start(3, { shards: 4 })
  await putAll(nodes.node(1), 'before')
  // Wait until leadership rests: while it moves, a shard may have no known leader.
  const [leader] = await settledLeadersOf(nodes.node(1))
  const other = nodes.node(leader === 1 ? 2 : 1)
  await nodes.close(leader)
  await until('all shards are led by others', async () =>
    (await leaders(other)).every(id => id !== null && id !== leader),
  )
  await putAll(other, 'after')
})
