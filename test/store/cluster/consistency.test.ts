/**
 * Goal: every node answers every read as its consistency promises, and replicas are equal.
 * Method: clusters of three and of five nodes, whose shards have three voters each.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../support/until.ts'
import { bytes, expectEqualReplicas, PLACES, Writers } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

for (const size of [3, 5]) {
  test(`${size} nodes: a write that one node acknowledges is read at all nodes`, {
    timeout: 60_000,
  }, async () => {
    await using cluster = await TestCluster.start(size, { shards: 5 })
    for (const [i, tp] of PLACES.entries()) {
      await cluster
        .node(1 + (i % size))
        .records('k')
        .put(tp, 'a', bytes(`value ${i}`))
    }
    for (const [nodeId, node] of cluster.nodes) {
      for (const [i, tp] of PLACES.entries()) {
        const records = node.records('k')
        assert.deepEqual(await records.get(tp, 'a'), bytes(`value ${i}`), `node ${nodeId}`)
        const leaders = await records.get(tp, 'a', { consistency: 'leader' })
        assert.deepEqual(leaders, bytes(`value ${i}`), `node ${nodeId}`)
      }
    }
  })
}

test('a linearizable read at any node sees the write that was acknowledged just before', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(3)
  const nodes = [...cluster.nodes.values()]
  for (let i = 0; i < 60; i++) {
    const tp = PLACES[i % PLACES.length]
    await nodes[i % 3].records('k').put(tp, 'counter', bytes(`${i}`))
    const found = await Promise.all(nodes.map(node => node.records('k').get(tp, 'counter')))
    for (const value of found) assert.deepEqual(value, bytes(`${i}`))
  }
})

test("a stale read is this node's, needs nobody, and comes up with the others", {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(3)
  const [tp] = PLACES
  await cluster.node(1).records('k').put(tp, 'a', bytes('1'))
  for (const node of cluster.nodes.values()) {
    await until('a stale read sees it', async () => {
      const value = await node.records('k').get(tp, 'a', { consistency: 'stale' })
      return value !== undefined
    })
  }
  await cluster.close(2)
  await cluster.close(3)
  const records = cluster.node(1).records('k')
  assert.deepEqual(await records.get(tp, 'a', { consistency: 'stale' }), bytes('1'))
})

test('a node without a replica asks a member that has one for stale reads', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(4, { shards: 1 })
  const [tp] = PLACES
  await cluster.node(1).records('k').put(tp, 'a', bytes('1'))
  // The only shard is on nodes 1 to 3.
  const records = cluster.node(4).records('k')
  await until('a replica has it', async () => {
    return (await records.get(tp, 'a', { consistency: 'stale' })) !== undefined
  })
  for (const read of [() => records.getSync(tp, 'a'), () => records.snapshot(tp)]) {
    assert.throws(read, { code: 'UNAVAILABLE', message: /has no replica of shard 0/ })
  }
  // One member is enough, even without a leader.
  await cluster.close(1)
  await cluster.close(2)
  assert.deepEqual(await records.get(tp, 'a', { consistency: 'stale' }), bytes('1'))
})

test('all replicas have equal rows at equal sequence, after writers at every node', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(3, { memtableBytesMax: 65_536 })
  const writers = new Writers(500)
  writers.start(12, writer => cluster.node(1 + (writer % 3)))
  await writers.more(600)
  await writers.stop()
  assert.deepEqual([writers.unknown.size, writers.refused.size], [0, 0])
  await expectEqualReplicas(cluster.nodes.values())
  for (const node of cluster.nodes.values()) await writers.expectAll(node)
})
