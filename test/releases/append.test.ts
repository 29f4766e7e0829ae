/**
 * Goal: an earlier release reads the data of append() correctly, and keeps its producers. As a
 * leader it rejects the call by name, and never denies an append that may be committed.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OutgoingAnswers } from '../../src/main/cluster/write-answers.ts'
import { append, by, newRequest } from '../store/append/calls.ts'
import { TP } from '../store/threads/actor.ts'
import { until } from '../support/until.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { COMMITS, releaseOf, thisRelease } from './release-builds.ts'

const OPTIONS = { shards: 1, garbageDelayMs: 0 }

async function leadBy(cluster: MixedCluster, nodeId: number): Promise<void> {
  await until(`node ${nodeId} leads`, async () => {
    await cluster
      .node(nodeId)
      .transferLeadership(0, nodeId)
      .catch(() => {})
    return cluster.node(nodeId).leaderOf(0)?.nodeId === nodeId
  })
}

for (const version of ['0.8.0', '0.3.0'] as const) {
  test(`${version} follows, leads, compacts and restores a cluster that has appended`, async t => {
    const [present, old] = [await thisRelease(), await releaseOf(COMMITS[version])]
    if (old === undefined) return t.skip(`the checkout lacks the commit of ${version}`)
    await using cluster = await MixedCluster.start([present, present, old], OPTIONS)
    await leadBy(cluster, 1)
    const request = await newRequest(cluster.node(2), by(7, 0, 0, 2), by(7, 0, 9), by(7, 0, 2), {})
    const results = await cluster.node(2).append(request)
    for (let i = 3; i < 120; i++) await append(cluster.node(1), by(7, 0, i), by(8, 0, 9), {})
    const { extents } = await cluster.node(1).listExtents(TP)
    assert.equal(extents.length, 2 + 2 * 117)

    for (const nodeId of [1, 2]) await cluster.run(nodeId, old)
    const node = cluster.node(1)
    await node.setStartOffset(TP, 2)
    await node.compact()
    await node.collectGarbage()
    assert.deepEqual((await node.validate(TP)).anomalies, [])
    for (const reader of [node, await cluster.readReplica(old), await cluster.restore(old)]) {
      assert.deepEqual((await reader.listExtents(TP)).extents, extents.slice(1))
    }

    for (const nodeId of [1, 2]) await cluster.run(nodeId, present)
    await leadBy(cluster, 1)
    assert.deepEqual(await cluster.node(1).append(request), results)
    assert.deepEqual(await append(cluster.node(2), by(7, 0, 119), by(7, 0, 120)), [
      'duplicate 236',
      238,
    ])
  })
}

test('a leader of 0.8.0 is named, and leaves an append in doubt', async t => {
  const [present, old] = [await thisRelease(), await releaseOf(COMMITS['0.8.0'])]
  if (old === undefined) return t.skip('the checkout lacks the commit of 0.8.0')
  await using cluster = await MixedCluster.start([present, present, old], OPTIONS)
  await leadBy(cluster, 1)
  const caller = cluster.node(2)
  const request = await newRequest(caller, {})
  await caller.records('k').put(TP, 'a', Buffer.of(1))
  const lost = t.mock.method(OutgoingAnswers.prototype, 'add', () => {}, { times: 1 }).mock
  const inDoubt = assert.rejects(caller.append(request), { code: 'INDETERMINATE' })
  await until(() => lost.callCount() === 1)
  await leadBy(cluster, 3)
  await inDoubt
  await assert.rejects(append(caller, {}), {
    code: 'NEWER_FORMAT',
    message: /^node 3 leads shard 0 with an older release: .* Waymark 0\.8\.0 /,
  })
  assert.deepEqual(await caller.getOffsets(TP), { startOffset: 0, nextOffset: 1 })
})

test('a leader of 0.9.0 serves getProducer() and setProducer(), and uses the row', async t => {
  const [present, old] = [await thisRelease(), await releaseOf(COMMITS['0.9.0'])]
  if (old === undefined) return t.skip('the checkout lacks the commit of 0.9.0')
  await using cluster = await MixedCluster.start([present, old, old], OPTIONS)
  await leadBy(cluster, 2)
  await cluster.node(1).setProducer(TP, { id: 7, epoch: 1, sequence: 40 })
  await cluster.node(2).compact()
  assert.deepEqual(await append(cluster.node(3), by(7, 1, 39), by(7, 1, 40)), ['out-of-order', 0])
  assert.deepEqual(await cluster.node(1).getProducer(TP, 7), { epoch: 1, nextSequence: 41 })
})
