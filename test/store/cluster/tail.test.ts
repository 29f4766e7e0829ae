/**
 * Goal: the leader ships the tail, and the next leader continues where it stopped.
 * Method: clusters of three over one bucket in memory, whose tail objects are decoded.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tailPrefix } from '../../../src/codec/bucket/bucket-layout.ts'
import { decodeTail, type Tail } from '../../../src/codec/bucket/tail.ts'
import type { Metastore, TopicPartition } from '../../../src/index.ts'
import { memoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { until } from '../../support/until.ts'
import { TestCluster } from './test-cluster.ts'

const TP: TopicPartition = { topicId: '11111111-1111-4111-8111-111111111111', partition: 0 }

/** The tail objects of the only shard, by epoch and sequence. */
async function tailsOf(cluster: TestCluster): Promise<Tail[]> {
  const bucket = memoryObjectStore(cluster.bucket.slice('memory:'.length))
  const [{ key }] = (await bucket.list('cluster/')).objects
  const { shards } = JSON.parse(Buffer.from((await bucket.get(key)) ?? []).toString())
  const tails: Tail[] = []
  for (const object of (await bucket.list(tailPrefix(shards[0]))).objects) {
    const bytes = await bucket.get(object.key)
    if (bytes !== null) tails.push(decodeTail(bytes, object.key))
  }
  return tails
}

/** Resolves with the leader when it reports that everything is in the bucket. */
async function shippingLeader(cluster: TestCluster, sequence: number): Promise<number> {
  let found = 0
  await until('the leader has shipped everything', async () => {
    for (const [nodeId, node] of cluster.nodes) {
      const { shards, recoveryPointMs } = await node.status()
      const { role, shippedSequence } = shards[0]
      if (role !== 'leader' || shippedSequence !== sequence || recoveryPointMs !== 0) continue
      found = nodeId
      return true
    }
    return false
  })
  return found
}

async function write(node: Metastore, from: number, count: number): Promise<void> {
  for (let i = from; i < from + count; i++) {
    await node.records('k').put(TP, `key ${i}`, Buffer.from(`value ${i}`))
  }
}

test('a new leader ships only what the former one has not shipped', async () => {
  await using cluster = await TestCluster.start(3, { shards: 1, tailIntervalMs: 50 })
  const [first] = cluster.nodes.values()
  assert.ok(first)
  await write(first, 0, 20)
  const old = await shippingLeader(cluster, 20)
  // Leadership may go back by itself soon after: then there are three terms.
  await first.transferLeadership(0, old === 1 ? 2 : 1)
  await shippingLeader(cluster, 20)
  await write(first, 20, 10)
  await shippingLeader(cluster, 30)
  const tails = await tailsOf(cluster)
  assert.ok(new Set(tails.map(({ epoch }) => epoch)).size >= 2)
  const sequences = tails.flatMap(({ first: from, batches }) => batches.map((_, i) => from + i))
  assert.deepEqual(
    [...new Set(sequences)].sort((a, b) => a - b),
    Array.from({ length: 30 }, (_, i) => i + 1),
  )
  // Batches that the former leader was uploading when the next one looked may be there twice.
  assert.ok(sequences.length < 60, `${sequences.length} batches`)
  // Followers do not know how far the bucket is.
  for (const node of cluster.nodes.values()) {
    const [{ role, shippedSequence }] = (await node.status()).shards
    if (role !== 'leader') assert.equal(shippedSequence, null)
  }
})

test('after a leader is gone, the next one ships its acknowledged writes', async () => {
  await using cluster = await TestCluster.start(3, { shards: 1, tailIntervalMs: 1000 })
  const [first] = cluster.nodes.values()
  assert.ok(first)
  await write(first, 0, 20)
  const statuses = await Promise.all(
    [...cluster.nodes].map(async ([nodeId, node]) => [nodeId, await node.status()] as const),
  )
  const leader = statuses.find(([, { shards }]) => shards[0].role === 'leader')?.[0] ?? 0
  await cluster.nodes.get(leader)?.close({ abrupt: true })
  cluster.nodes.delete(leader)
  assert.notEqual(await shippingLeader(cluster, 20), leader)
  const found = new Set(
    (await tailsOf(cluster)).flatMap(({ first, batches }) => batches.map((_, i) => first + i)),
  )
  assert.equal(found.size, 20)
})
