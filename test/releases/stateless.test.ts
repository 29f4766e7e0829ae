/**
 * Goal: nodes that are not members work beside other releases, and get no data that is too new.
 * Method: release 0.9.0, and a copy of this release with the next data format.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { DATA_FORMAT_DEFAULT, DATA_FORMAT_MAX } from '../../src/codec/versions.ts'
import { Metastore } from '../../src/index.ts'
import { engineOf } from '../../src/main/api/metastore.ts'
import { DataFormat } from '../../src/main/node/data-format.ts'
import { PLACES } from '../store/cluster/calls.ts'
import {
  consume,
  expectServing,
  memberIds,
  produce,
  replaceAllMembers,
} from '../store/cluster/stateless-calls.ts'
import { TestCluster } from '../store/cluster/test-cluster.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { until } from '../support/until.ts'
import { COMMITS, changedRelease, releaseOf } from './release-builds.ts'

const NEXT = DATA_FORMAT_MAX + 1
const [TP] = PLACES
const CALM = { electionTimeoutMs: 1000 }
const previous = await releaseOf(COMMITS['0.9.0'])
const Old = previous?.Metastore ?? Metastore
const WITH_HISTORY = { skip: previous === undefined && 'the checkout lacks release 0.9.0' }

/** Releases do not share a bucket in memory. */
async function bucketOf(t: TestContext): Promise<{ objectStore: string }> {
  const directory = await temporaryDirectory()
  t.after(() => rm(directory, { recursive: true }))
  return { objectStore: `file:${directory}` }
}

test('a stateless node follows members of 0.9.0', WITH_HISTORY, async t => {
  await using cluster = await TestCluster.start(3, await bucketOf(t), {
    releases: Array(6).fill(Old),
    cluster: CALM,
  })
  await using broker = await Metastore.open(cluster.statelessOptions())
  await expectServing(broker)
  const add = [await cluster.join(), await cluster.join(), await cluster.join()]
  await cluster.node(1).changeMembers({ add, remove: [1, 2, 3] })
  // These members send no list by themselves, so they must run until the node has asked.
  await until(() => memberIds(broker) === '4,5,6')
  await Promise.all([1, 2, 3].map(nodeId => cluster.close(nodeId)))
  await expectServing(broker)
})

test(
  'a node of 0.9.0 that was never added follows the members, and can be added',
  WITH_HISTORY,
  async t => {
    const releases = [Metastore, Metastore, Metastore, Old]
    await using cluster = await TestCluster.start(3, await bucketOf(t), { releases, cluster: CALM })
    const address = await cluster.join()
    await expectServing(cluster.node(4))
    await replaceAllMembers(cluster)
    await expectServing(cluster.node(4))
    await cluster.node(5).changeMembers({ add: [address] })
    assert.equal(memberIds(cluster.node(4)), '4,5,6,7')
  },
)

test('an older node that is no member gets no rows once the format can rise', async t => {
  const { release, remove } = await changedRelease([
    [/(\bDATA_FORMAT_MAX =) \d+/, `$1 ${NEXT}`],
    [/(\bDATA_FORMAT_DEFAULT =) \d+/, `$1 ${NEXT}`],
    [/(\bFORMAT_LOOK_MS =) [\de]+/, '$1 100'],
  ])
  t.after(remove)
  const Next = release.Metastore
  const held = { dataFormatMax: DATA_FORMAT_DEFAULT }
  // Node 1 has the only replica, and node 2 only holds the format.
  const settings = { releases: [Next, Next, Old], cluster: { ...CALM, replicationFactor: 1 } }
  await using cluster = await TestCluster.prepare(
    2,
    { ...(await bucketOf(t)), shards: 1 },
    settings,
  )
  const formatOf = async (store: Metastore): Promise<number> => (await store.status()).dataFormat
  await Promise.all([cluster.open(1, held), cluster.open(2, held)])
  await until(async () => (await formatOf(cluster.node(1))) === DATA_FORMAT_DEFAULT)
  await using present = await Metastore.open(cluster.statelessOptions())
  await using next = await Next.open(cluster.statelessOptions())
  const old = cluster.node((await cluster.join()).nodeId)
  // The members must not find it in their options when they restart.
  cluster.ports.pop()
  for (const store of [present, old, next]) await produce(store, TP)

  const restart = async (nodeId: number, options = {}): Promise<void> => {
    await cluster.close(nodeId)
    await cluster.open(nodeId, options)
  }
  const expectRejected = async (store: Metastore, message: RegExp): Promise<void> => {
    const rejection = { code: 'NEWER_FORMAT', message }
    await assert.rejects(consume(store, TP, 0), rejection)
    await assert.rejects(store.getOffsets(TP, { consistency: 'stale' }), rejection)
    await assert.rejects(store.records('r').put(TP, 'key', Uint8Array.of(1)), rejection)
  }
  await restart(1)
  for (const store of [present, old]) await expectRejected(store, /node 1 allows data format/)
  await expectServing(next)
  assert.equal(await formatOf(next), DATA_FORMAT_DEFAULT)

  await restart(1, held)
  for (const store of [present, old]) await expectServing(store)

  await restart(1)
  await expectRejected(old, /node 1 allows data format/)
  await restart(2)
  assert.equal((await present.closed)?.code, 'NEWER_FORMAT')
  await until(async () => (await formatOf(cluster.node(1))) === NEXT)
  await expectRejected(old, /the cluster has data format/)
  await assert.rejects(Metastore.open(cluster.statelessOptions()), { code: 'NEWER_FORMAT' })
  await until(async () => (await formatOf(next)) === NEXT)
  await expectServing(next)
})

test('a member that has missed a raise guards the new format from its start', async t => {
  await using cluster = await TestCluster.prepare(2, { shards: 1 })
  await cluster.open(1)
  await cluster.close(1)
  const other = await cluster.open(2)
  await until(async () => (await other.status()).dataFormat === DATA_FORMAT_DEFAULT)
  t.mock.method(DataFormat.prototype, 'start', () => {})
  const { current, ceiling } = engineOf(await cluster.open(1, { dataFormatMax: 2 })).dataFormat
  assert.deepEqual([current, ceiling], [2, DATA_FORMAT_DEFAULT])
})
