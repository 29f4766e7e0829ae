/**
 * Goal: several nodes are one metastore: a write that one node acknowledges can be read at all
 * nodes, whichever leads.
 * Method: whole clusters in one process, over loopback.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Metastore } from '../../../src/index.ts'
import { TestCluster } from './test-cluster.ts'

const topicId = randomUUID()
const places = Array.from({ length: 8 }, (_, partition) => ({ topicId, partition }))
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

async function leaderOf(node: Metastore, shard: number): Promise<number> {
  for (;;) {
    const { shards } = await node.status()
    const { leader } = shards[shard]
    if (leader !== null) return leader
    await sleep(20)
  }
}

test('a write at one node is read at all nodes', { timeout: 60_000 }, async () => {
  await using cluster = await TestCluster.start(3)
  for (const [i, tp] of places.entries()) {
    await cluster
      .node(1 + (i % 3))
      .records('k')
      .put(tp, `key ${i}`, bytes(`value ${i}`))
  }
  for (const node of cluster.nodes.values()) {
    for (const [i, tp] of places.entries()) {
      assert.deepEqual(await node.records('k').get(tp, `key ${i}`), bytes(`value ${i}`))
    }
  }
})

test('misaligned extents are refused with the right offset at every node', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(3)
  const [topicPartition] = places
  const extents = [
    { topicPartition, baseOffset: 7, lastOffset: 9, maxTimestamp: 1, position: 0, sizeBytes: 9 },
  ]
  const terms = [{ topicPartition, terms: [{ term: 1, startOffset: 7 }] }]
  for (const node of cluster.nodes.values()) {
    const [objectId] = await node.preregisterObjects(topicPartition, 1)
    const objects = [{ objectId, footerPosition: 9, sizeBytes: 9, extents }]
    await assert.rejects(node.addObjects({ objects, terms }, { onMisaligned: 'reject' }), {
      code: 'CONFLICT',
      details: { correctedNextOffsets: [{ topicPartition, nextOffset: 0 }] },
    })
  }
})

test('when a leader has closed the others continue, and it catches up', {
  timeout: 60_000,
}, async () => {
  await using cluster = await TestCluster.start(3)
  const [tp] = places
  await cluster.node(1).records('k').put(tp, 'a', bytes('1'))
  const status = await cluster.node(1).status()
  const leader = await leaderOf(cluster.node(1), 0)
  assert.equal(status.shards.length, 2)
  await cluster.close(leader)
  const [other] = cluster.nodes.values()
  for (const place of places) await other.records('k').put(place, 'b', bytes('2'))
  assert.deepEqual(await other.records('k').get(tp, 'a'), bytes('1'))
  const again = await cluster.open(leader)
  for (const place of places) {
    assert.deepEqual(await again.records('k').get(place, 'b'), bytes('2'))
  }
})
