/**
 * Goal: with `readOrder: 'partition'` a read waits for a commit only if that may change its result:
 * on the calling thread and on the worker, on attached threads, and on each node of a cluster. By
 * default only lookups may pass, and the other reads still wait for all earlier writes.
 * Method: the leader's commits are kept from becoming visible, as by a sync that does not end.
 * @slow
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  type AttachedMetastore,
  Metastore,
  type ReadOptions,
  type TopicPartition,
} from '../../src/index.ts'
import { LocalShard } from '../../src/main/shard/local-shard.ts'
import { until } from '../support/until.ts'
import { leadBy } from './cluster/calls.ts'
import { TestCluster } from './cluster/test-cluster.ts'
import { openStore, TP } from './threads/actor.ts'

type Store = Metastore | AttachedMetastore

const PASSING = { readOrder: 'partition' } as const
const WRITTEN = TP
const OTHER = { ...TP, partition: 1 }

/** Extent n has the offset n. */
async function appender(store: Store, topicPartition: TopicPartition) {
  const [objectId] = await store.preregisterObjects(topicPartition, 1)
  return (n: number) => {
    const extent = { baseOffset: n, lastOffset: n, maxTimestamp: n, position: 0, sizeBytes: 9 }
    const extents = [{ topicPartition, ...extent }]
    const terms = [{ topicPartition, terms: [{ term: 1, startOffset: n }] }]
    const objects = [{ objectId, footerPosition: 9, sizeBytes: 10, extents }]
    return store.addObjects({ objects, terms }, { onMisaligned: 'reject' })
  }
}

async function fill(store: Store): Promise<void> {
  for (const tp of [WRITTEN, OTHER]) await (await appender(store, tp))(0)
}

function readsOf(store: Store, tp: TopicPartition, o?: ReadOptions): Promise<unknown>[] {
  return [
    store.getOffsets(tp, o),
    store.getSize(tp, o),
    store.getTermForOffset(tp, 0, o),
    store.getEndOffsetForTerm(tp, 1, o),
    store.findByOffset(tp, 0, o),
    store.findByOffsets([{ topicPartition: tp, offset: 0 }], o),
    store.findByTimestamp(tp, 0, o),
    store.getOffsetForBytes(tp, 1, o),
    store.listExtents(tp, {}, o),
    store.getCompactionInfo([{ topicPartition: tp, tombstoneRemovalBound: 0 }], o),
    store.getLevelingInfo([{ topicPartition: tp, minExtentBytes: 10, minOffset: 1 }], o),
    store.records('k').get(tp, 'key', o),
  ]
}

/** Keeps the leader's commits from becoming visible, until `release` is called. */
function holdCommits(t: TestContext) {
  const { makeVisible } = LocalShard.prototype
  const held: (() => void)[] = []
  const { mock } = t.mock.method(
    LocalShard.prototype,
    'makeVisible',
    function (this: LocalShard, sequence: number) {
      const goOn = () => makeVisible.call(this, sequence)
      if (this.isLeading && sequence > this.visibleSequence) held.push(goOn)
      else goOn()
    },
  )
  const release = (): void => {
    mock.restore()
    for (const goOn of held) goOn()
  }
  return { held, release }
}

/** Appends to WRITTEN, and makes all reads of OTHER before that commit is visible. */
async function expectPassing(t: TestContext, store: Store, o?: ReadOptions): Promise<void> {
  const expected = await Promise.all(readsOf(store, OTHER, o))
  const append = await appender(store, WRITTEN)
  const { nextOffset } = await store.getOffsets(WRITTEN)
  const { held, release } = holdCommits(t)
  let waiting = 2
  const ended = <T>(call: Promise<T>): Promise<T> => call.finally(() => waiting--)
  const ofWritten = Promise.all([ended(append(nextOffset)), ended(store.getOffsets(WRITTEN, o))])
  // Its failure is reported below.
  ofWritten.catch(() => {})
  let found: unknown[] | undefined
  const passing = (async () => {
    await Promise.all(readsOf(store, OTHER, o))
    // Now the write's own answer waits too.
    await until('the write is committed', () => held.length > 0)
    found = await Promise.all(readsOf(store, OTHER, o))
  })()
  try {
    await until('the reads of the other partition have ended', () => found !== undefined)
    assert.equal(waiting, 2)
  } finally {
    release()
    await Promise.all([passing, ofWritten])
  }
  assert.deepEqual(found, expected)
  assert.equal((await ofWritten)[1].nextOffset, nextOffset + 1)
}

for (const readPath of ['auto', 'worker'] as const) {
  test(`reads pass a commit to another partition, with readPath '${readPath}'`, async t => {
    await using opened = await openStore({ readPath, blockCacheBytesMax: 0, ...PASSING })
    const { store } = opened
    await fill(store)
    await expectPassing(t, store)
    await using attached = await Metastore.attach(store.share())
    await expectPassing(t, attached)
    // From here on the reads lack their blocks.
    await store.flush()
    await expectPassing(t, store)
    await expectPassing(t, attached)
  })
}

test('in a cluster, reads pass a commit to another partition on every node', async t => {
  const settings = { cluster: { electionTimeoutMs: 5000 } }
  await using cluster = await TestCluster.start(
    2,
    { shards: 1, durability: 'os', ...PASSING },
    settings,
  )
  await leadBy(cluster.node(1), 1)
  await fill(cluster.node(1))
  for (const node of cluster.nodes.values()) {
    await expectPassing(t, node)
    await expectPassing(t, node, { consistency: 'leader' })
    await using attached = await Metastore.attach(node.share())
    await expectPassing(t, attached)
  }
})

/** The places of findByOffset(), findByOffsets() and records().get() in readsOf(). */
const LOOKUPS = [4, 5, 11]

async function expectWaiting(t: TestContext, store: Store): Promise<void> {
  const append = await appender(store, WRITTEN)
  const { nextOffset } = await store.getOffsets(WRITTEN)
  const { held, release } = holdCommits(t)
  const appended = append(nextOffset)
  const ended: number[] = []
  const reads = readsOf(store, OTHER).map((read, i) => read.then(() => ended.push(i)))
  try {
    await until('the write is committed', () => held.length > 0)
    await until('the lookups have ended', () => LOOKUPS.every(i => ended.includes(i)))
    assert.ok(
      ended.every(i => LOOKUPS.includes(i)),
      `the reads ${ended} have ended`,
    )
  } finally {
    release()
    await Promise.all([appended, ...reads])
  }
}

test('by default, reads other than lookups wait for all earlier writes to their shard', async t => {
  const settings = { cluster: { electionTimeoutMs: 5000 } }
  await using cluster = await TestCluster.start(2, { shards: 1, durability: 'os' }, settings)
  await leadBy(cluster.node(1), 1)
  await fill(cluster.node(1))
  for (const node of cluster.nodes.values()) {
    await expectWaiting(t, node)
    await using attached = await Metastore.attach(node.share())
    await expectWaiting(t, attached)
  }
})

test("writeOrder 'partition' implies readOrder 'partition'", async t => {
  await using opened = await openStore({ writeOrder: 'partition' })
  await fill(opened.store)
  await expectPassing(t, opened.store)
})
