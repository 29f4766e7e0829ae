/**
 * Goal: a read of many pages sees one state, wherever it is called.
 * Method: each write changes extents that lie pages apart, in two partitions; the leader flushes
 * now and then. A read must have all of one write, and nothing of another.
 * @slow
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { Formula, OFFSETS } from '../../bench/cold/formula.ts'
import { type AttachedMetastore, Metastore, ReadReplica } from '../../src/index.ts'
import { until } from '../support/until.ts'
import { TestCluster } from './cluster/test-cluster.ts'

const ROUNDS = 2600
/** The extents that each write replaces. A walk by bytes passes the first two. */
const CHANGED = [0, 1200, ROUNDS - 1]
const SIZE_BYTES = 1000
const formula = new Formula('11111111-1111-4111-8111-111111111111', 2, 1, 2)
const BOTH = [formula.tp(0), formula.tp(1)]
const PATIENT = { timeoutMs: 60_000, overload: 'wait' } as const

function objectOf(objectId: string, round: number, maxTimestamp: number, sizeBytes: number) {
  const range = { baseOffset: round * OFFSETS, lastOffset: (round + 1) * OFFSETS - 1, sizeBytes }
  const extents = BOTH.map((topicPartition, i) => {
    return { topicPartition, ...range, maxTimestamp, position: i * sizeBytes }
  })
  return { objectId, footerPosition: 2 * sizeBytes, sizeBytes: 2 * sizeBytes + 1, extents }
}

/** The timestamps tell the write. It moves bytes between the first two extents. */
async function change(store: Metastore, write: number): Promise<void> {
  const ids = await store.preregisterObjects(BOTH[0], CHANGED.length, PATIENT)
  const moved = write % 900
  const sizes = [SIZE_BYTES - moved, SIZE_BYTES + moved, SIZE_BYTES]
  const objects = ids.map((id, i) => objectOf(id, CHANGED[i], write, sizes[i]))
  const expectedEpochs = BOTH.map(topicPartition => ({ topicPartition, epoch: 0 }))
  await store.replaceObjects({ objects, expectedEpochs }, PATIENT)
}

/** @returns the number of the write that the list of extents has seen */
async function expectOneState(
  reader: Metastore | AttachedMetastore | ReadReplica,
): Promise<number> {
  const runs = { minExtentBytes: 10 * SIZE_BYTES, maxRangeBytes: 100 * SIZE_BYTES }
  for (const minOffset of [0, 1]) {
    const specs = BOTH.map(topicPartition => ({ topicPartition, minOffset }))
    const dirt = await reader.getCompactionInfo(
      specs.map(one => ({ ...one, tombstoneRemovalBound: 0 })),
    )
    assert.ok('dirtyRatio' in dirt[0] && dirt[0].dirtyRatio === 1)
    assert.deepEqual(dirt[0], dirt[1])
    const [first, second] = await reader.getLevelingInfo(specs.map(one => ({ ...one, ...runs })))
    assert.ok('ranges' in first)
    assert.deepEqual(first, second)
  }
  for (const bytes of [1350 * SIZE_BYTES, 1349 * SIZE_BYTES + 1]) {
    assert.equal(await reader.getOffsetForBytes(BOTH[0], bytes), 1250 * OFFSETS)
  }
  const { extents } = await reader.listExtents(BOTH[0], { limit: 10 * ROUNDS })
  assert.equal(extents.length, ROUNDS)
  const writes = new Set(CHANGED.map(round => extents[round].maxTimestamp))
  assert.equal(writes.size, 1, `the list has the writes ${[...writes]}`)
  return extents[0].maxTimestamp
}

test('a long read sees one state', async t => {
  const options = { shards: 1, durability: 'os', tailIntervalMs: 10 } as const
  const settings = { cluster: { replicationFactor: 2, electionTimeoutMs: 2000 } }
  await using cluster = await TestCluster.start(3, options, settings)
  const ids = await cluster.node(1).preregisterObjects(BOTH[0], ROUNDS, PATIENT)
  const objects = ids.map((id, round) => objectOf(id, round, 10 ** 9, SIZE_BYTES))
  const terms = BOTH.map(topicPartition => ({
    topicPartition,
    terms: [{ term: 1, startOffset: 0 }],
  }))
  await cluster.node(1).addObjects({ objects, terms }, PATIENT)
  const byRole = new Map<string, Metastore>()
  await until('the nodes know their roles', async () => {
    for (const node of cluster.nodes.values())
      byRole.set((await node.status()).shards[0].role, node)
    return ['leader', 'follower', 'none'].every(role => byRole.has(role))
  })
  const [leader, follower, none] = ['leader', 'follower', 'none'].map(
    role => byRole.get(role) as Metastore,
  )
  await change(leader, 0)
  await leader.shipTail()
  await using replica = await ReadReplica.open({
    dataDir: join(cluster.directory, 'replica'),
    objectStore: cluster.bucket,
    clusterId: leader.clusterId,
    refreshIntervalMs: 10,
    workers: 1,
  })
  await using atLeader = await Metastore.attach(leader.share())
  await using atNone = await Metastore.attach(none.share())
  let isOver = false
  const writing = (async () => {
    for (let write = 1; !isOver; write++) {
      await change(leader, write)
      if (write % 25 === 0) await leader.compact()
    }
  })()
  for (const [place, reader] of Object.entries({
    'the leader': leader,
    'a follower': follower,
    'a node without a replica': none,
    'a read replica': replica,
    'an attached thread of the leader': atLeader,
    'an attached thread of a node without a replica': atNone,
  })) {
    await t.test(`on ${place}`, async () => {
      const seen = new Set<number>()
      await until('it has seen three writes', async () => {
        return seen.add(await expectOneState(reader)).size === 3
      })
    })
  }
  isOver = true
  await writing
})
