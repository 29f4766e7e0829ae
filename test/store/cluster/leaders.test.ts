/**
 * Goal: all nodes know who leads each shard, also a shard of which they have no replica; and who
 * follows the event 'leader' knows what leaderOf() says.
 * Method: clusters in one process, whose leaders are moved, closed and cut off.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { type LeaderChange, Metastore } from '../../../src/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { until } from '../../support/until.ts'
import { bytes } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

/** Resolves when the node names a leader of the shard that is as wanted. */
function named(
  node: Metastore,
  shard: number,
  isWanted: (nodeId: number | undefined) => boolean,
): Promise<number | undefined> {
  return new Promise(resolve => {
    const look = (): void => {
      const nodeId = node.leaderOf(shard)?.nodeId
      if (!isWanted(nodeId)) return
      node.off('leader', look)
      resolve(nodeId)
    }
    node.on('leader', look)
    look()
  })
}

/** Checks each event of a node against the one before and leaderOf(). */
function follow(node: Metastore): LeaderChange[] {
  const events: LeaderChange[] = []
  node.on('leader', change => {
    const { shard, nodeId, term } = change
    const last = events.findLast(event => event.shard === shard)
    events.push(change)
    const leader = node.leaderOf(shard)
    const isRight = leader?.nodeId === nodeId && (leader === undefined || leader.term === term)
    const isNews = last === undefined || last.nodeId !== nodeId || last.term !== term
    // An exception would only be logged.
    if (!isRight || !isNews || term < (last?.term ?? 0)) {
      events.push({ ...change, nodeId: -1 })
    }
  })
  return events
}

function expectSound(events: readonly LeaderChange[]): void {
  assert.ok(events.length > 0)
  assert.ok(!events.some(({ nodeId }) => nodeId === -1), JSON.stringify(events))
}

test('every node names the same leader while leadership moves and a leader closes', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(4, { shards: 1 })
  const nodes = [1, 2, 3, 4].map(id => cluster.node(id))
  const histories = nodes.map(follow)
  // The voters are 1, 2 and 3, and node 1 should lead.
  for (const node of nodes) await named(node, 0, nodeId => nodeId === 1)
  for (const target of [2, 3]) {
    // Leadership may go back to node 1 at any time: each node names the target before that.
    let left = nodes.length
    for (const node of nodes) void named(node, 0, id => id === target).then(() => left--)
    await until(`all nodes name node ${target}`, async () => {
      if (left > 0) await nodes[3].transferLeadership(0, target).catch(() => {})
      return left === 0
    })
  }
  for (const node of nodes) await named(node, 0, nodeId => nodeId === 1)
  assert.deepEqual(new Set(nodes.map(node => node.leaderOf(0)?.term)).size, 1)
  const others = nodes.slice(1).map(node => named(node, 0, id => id !== 1 && id !== undefined))
  await cluster.close(1)
  const [leader] = await Promise.all(others)
  assert.ok(leader === 2 || leader === 3)
  assert.equal(nodes[0].leaderOf(0), undefined)
  assert.equal(histories[0].at(-1)?.nodeId, undefined)
  for (const events of histories) expectSound(events)
})

test('a leader that is cut off names itself no longer, and its successor has its writes', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 }, { hasWires: true })
  const nodes = [1, 2, 3].map(id => cluster.node(id))
  const tp = { topicId: randomUUID(), partition: 0 }
  for (const node of nodes) await named(node, 0, nodeId => nodeId === 1)
  const histories = nodes.map(follow)
  await nodes[0].records('k').put(tp, 'a', bytes('1'))
  const seen = nodes.slice(1).map(async (node, i) => {
    const nodeId = await named(node, 0, id => id !== 1 && id !== undefined)
    return nodeId === i + 2 ? node.records('k').getSync(tp, 'a') : undefined
  })
  cluster.network.cutOff(1)
  await named(nodes[0], 0, nodeId => nodeId === undefined)
  const values = await Promise.all(seen)
  assert.deepEqual(
    values.filter(value => value !== undefined),
    [bytes('1')],
  )
  const connected = (): number[] =>
    nodes[0].members().flatMap(({ nodeId, isConnected }) => (isConnected ? [nodeId] : []))
  assert.deepEqual(connected(), [1])
  const back = named(nodes[0], 0, nodeId => nodeId !== undefined)
  cluster.network.heal()
  await back
  await until('all are connected', async () => String(connected()) === '1,2,3')
  for (const events of histories) expectSound(events)
})

test('in a cluster of one the only node leads, until it is closed', async () => {
  const dataDir = await temporaryDirectory()
  const store = await Metastore.open({ dataDir, objectStore: `memory:${dataDir}`, shards: 2 })
  const [{ nodeId, isConnected }, ...others] = store.members()
  assert.deepEqual([isConnected, others], [true, []])
  const leaders = [0, 1].map(shard => store.leaderOf(shard))
  assert.deepEqual(
    leaders.map(leader => leader?.nodeId),
    [nodeId, nodeId],
  )
  assert.throws(() => store.leaderOf(2), { code: 'INVALID_REQUEST', message: /shard .* 2/ })
  const events = follow(store)
  let calls = 0
  store.once('leader', () => calls++)
  await store.close()
  assert.deepEqual(
    events,
    leaders.map((leader, shard) => ({ shard, nodeId: undefined, term: leader?.term })),
  )
  assert.equal(calls, 1)
  assert.equal(store.leaderOf(0), undefined)
  assert.throws(() => store.on('leader', () => {}), { code: 'CLOSED' })
  await rm(dataDir, { recursive: true })
})
