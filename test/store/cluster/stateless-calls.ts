/** Helpers for the tests of stateless nodes. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import type { Metastore, TopicPartition } from '../../../src/index.ts'
import type { TestCluster } from './test-cluster.ts'

type Store = Pick<
  Metastore,
  'newObjectId' | 'objects' | 'append' | 'planFetch' | 'shardOf' | 'shardCount'
>

/** Appends one record. @returns its offset */
export async function produce(store: Store, topicPartition: TopicPartition): Promise<number> {
  const objectId = await store.newObjectId(topicPartition)
  await store.objects.put(objectId, Buffer.from('tea'))
  const batch = { topicPartition, recordCount: 1, maxTimestamp: 1, position: 0, sizeBytes: 3 }
  const [result] = await store.append({ objectId, sizeBytes: 3, batches: [batch] })
  assert.ok(result.status === 'appended')
  return result.baseOffset
}

/** Waits for the record at an offset. */
export async function consume(
  store: Store,
  topicPartition: TopicPartition,
  offset: number,
): Promise<string> {
  const limits = { maxBytes: 100, minBytes: 1, waitMs: 60_000 }
  const [plan] = await store.planFetch([{ topicPartition, offset, maxBytes: 100 }], limits)
  if (plan instanceof Error) throw plan
  const [extent] = plan.extents
  return Buffer.from(await store.objects.get(extent.objectId, extent)).toString()
}

/** A new partition in each shard. */
export function partitionsOf(store: Store): TopicPartition[] {
  const topicId = randomUUID()
  const many = Array.from({ length: 200 }, (_, partition) => ({ topicId, partition }))
  return [...new Map(many.map(tp => [store.shardOf(tp), tp])).values()]
}

/** In each shard, a waiting fetch must get a record that the store appends. */
export async function expectServing(store: Store): Promise<void> {
  for (const tp of partitionsOf(store)) {
    assert.equal(await produce(store, tp), 0)
    assert.deepEqual(await Promise.all([consume(store, tp, 1), produce(store, tp)]), ['tea', 1])
  }
}

export function memberIds(store: Metastore): string {
  return String(store.members().map(({ nodeId }) => nodeId))
}

/** Replaces nodes 1 to 3 in one change, and stops them at once. @returns as memberIds() */
export async function replaceAllMembers(cluster: TestCluster): Promise<string> {
  const add = [await cluster.join(), await cluster.join(), await cluster.join()]
  await cluster.node(1).changeMembers({ add, remove: [1, 2, 3] })
  await Promise.all([1, 2, 3].map(nodeId => cluster.node(nodeId).close({ abrupt: true })))
  return String(add.map(({ nodeId }) => nodeId))
}
