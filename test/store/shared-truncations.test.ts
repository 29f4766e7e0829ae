/**
 * Goal: consecutive calls of setStartOffset() share a write, from every kind of caller, and keep
 * their own errors and their order. Method: counts the bytes that they log.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { type AttachedMetastore, Metastore, type TopicPartition } from '../../src/index.ts'
import { directoryInMemory } from '../support/temporary-directory.ts'
import { leadBy } from './cluster/calls.ts'
import { TestCluster } from './cluster/test-cluster.ts'

type Caller = Metastore | AttachedMetastore

const PARTITIONS = 40
const OBJECTS = 30
/** The delete of an extent takes 31 bytes, and the row of its object about 45 more. */
const SHARED_BYTES_MAX = 40

async function openStore(t: TestContext): Promise<Metastore> {
  const dataDir = await directoryInMemory()
  const store = await Metastore.open({ dataDir, objectStore: `memory:${randomUUID()}`, shards: 1 })
  t.after(async () => {
    await store.close()
    await rm(dataDir, { recursive: true })
  })
  return store
}

/** Object n has offset n of each partition of a new topic. */
async function fill(store: Caller): Promise<TopicPartition[]> {
  const topicId = randomUUID()
  const all = Array.from({ length: PARTITIONS }, (_, partition) => ({ topicId, partition }))
  const objects = (await store.preregisterObjects(all[0], OBJECTS)).map((objectId, n) => {
    const extent = { baseOffset: n, lastOffset: n, maxTimestamp: 1, position: 0, sizeBytes: 9 }
    const extents = all.map(topicPartition => ({ topicPartition, ...extent }))
    return { objectId, footerPosition: 9, sizeBytes: 99, extents }
  })
  const terms = all.map(topicPartition => {
    return { topicPartition, terms: [{ term: 1, startOffset: 0 }] }
  })
  await store.addObjects({ objects, terms })
  return all
}

async function expectShared(leader: Metastore, caller: Caller): Promise<void> {
  const all = await fill(caller)
  const logged = async (): Promise<number> => (await leader.status()).storage.rowBytes
  const before = await logged()
  const wrong = [
    [{ ...all[0], partition: PARTITIONS }, 1],
    [all[0], OBJECTS + 1],
  ] as const
  const calls = all.slice(1).map(tp => [tp, OBJECTS] as const)
  const outcomes = await Promise.all(
    [...calls.slice(0, 9), ...wrong, ...calls.slice(9)].map(([tp, offset]) =>
      caller.setStartOffset(tp, offset).catch(error => error.code),
    ),
  )
  assert.deepEqual(outcomes.splice(9, 2), ['MISSING_PARTITION', 'OUT_OF_RANGE'])
  assert.deepEqual(outcomes, Array(calls.length).fill(undefined))
  const bytes = ((await logged()) - before) / (calls.length * OBJECTS)
  assert.ok(bytes > 0 && bytes <= SHARED_BYTES_MAX, `${bytes} bytes for an extent`)
  for (const tp of all) {
    assert.equal((await caller.getOffsets(tp)).startOffset, tp === all[0] ? 0 : OBJECTS)
    assert.deepEqual((await caller.validate(tp)).anomalies, [])
  }
}

test('consecutive truncations share a write, and each keeps its error', async t => {
  const store = await openStore(t)
  await expectShared(store, store)
})

test('truncations of an attached thread share a write', async t => {
  const store = await openStore(t)
  await using attached = await Metastore.attach(store.share())
  await expectShared(store, attached)
})

test('truncations that a follower forwards share a write', async () => {
  const settings = { cluster: { electionTimeoutMs: 3000, replicationFactor: 2 } }
  await using cluster = await TestCluster.start(2, { shards: 1 }, settings)
  await leadBy(cluster.node(1), 1)
  await expectShared(cluster.node(1), cluster.node(2))
})

test('no call passes a truncation that waits for others', async t => {
  const store = await openStore(t)
  const [first, second] = await fill(store)
  const [, , offsets, , , removed] = await Promise.all([
    store.setStartOffset(first, 5),
    store.setStartOffset(second, 6),
    store.getOffsets(second),
    store.setStartOffset(first, 7),
    store.removeTopics([first.topicId]),
    store.setStartOffset(first, 8).catch(error => error.code),
  ])
  assert.equal(offsets.startOffset, 6)
  // The removal takes two steps, and its first one has removed this partition.
  assert.equal(removed, 'MISSING_PARTITION')
})
