/**
 * Goal: a node on another copy of the bucket gets no write acknowledged, and says why. Nodes that
 * reconnect while the bucket hangs elect a leader and commit.
 * Method: clusters in one process, on buckets that can be copied and held.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PROBE_PREFIX } from '../../../src/codec/bucket/bucket-layout.ts'
import { Metastore } from '../../../src/index.ts'
import { TestBucket } from '../../support/test-bucket.ts'
import { until } from '../../support/until.ts'
import { bytes, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const [PLACE] = PLACES
const REFUSED = { code: 'UNAVAILABLE', message: /use different copies of the bucket/ }
/** A busy machine must not make the nodes stop waiting for the comparison. */
const CALM = { electionTimeoutMs: 3000, heartbeatIntervalMs: 100 }

const put = (node: Metastore, timeoutMs = 60_000): Promise<unknown> =>
  node.records('k').put(PLACE, 'a', bytes('1'), { timeoutMs })

const refuses = (node: Metastore): Promise<void> =>
  until(async () => ((await node.status()).network?.incidents.history ?? 0) > 0)

test('a broker that is switched early or late is refused', async () => {
  const bucket = new TestBucket()
  await using cluster = await TestCluster.start(
    1,
    { shards: 1, objectStore: bucket },
    { cluster: CALM },
  )
  const stateless = cluster.statelessOptions(CALM)
  await using late = await Metastore.open(stateless)
  await put(late)

  const early = { ...cluster.statelessOptions(CALM), objectStore: await bucket.copy() }
  await assert.rejects(Metastore.open({ ...early, openTimeoutMs: 3000 }), REFUSED)

  await cluster.close(1)
  const copy = await bucket.copy()
  await put(await cluster.open(1, { objectStore: copy }))
  await refuses(late)
  await assert.rejects(put(late, 1000), { code: 'UNAVAILABLE' })
  await cluster.close(1)
  for (const one of [bucket, copy]) assert.deepEqual(await one.storedKeys(PROBE_PREFIX), [])
})

test('a member that restarts on a copy is refused, and the others work on', async () => {
  const bucket = new TestBucket()
  await using cluster = await TestCluster.start(3, { shards: 1, objectStore: bucket })
  await put(cluster.node(3))
  await cluster.close(3)
  const moved = await cluster.open(3, { objectStore: await bucket.copy() })
  await Promise.all([refuses(moved), refuses(cluster.node(1)), refuses(cluster.node(2))])
  await assert.rejects(put(moved, 1000), { code: 'UNAVAILABLE' })
  await put(cluster.node(1))
})

test('members that reconnect while the bucket hangs elect a leader and commit', async () => {
  const bucket = new TestBucket()
  const options = { shards: 1, objectStore: bucket }
  await using cluster = await TestCluster.start(3, options, { hasWires: true })
  const nodes = [...cluster.nodes.values()]
  const connected = (node: Metastore): number => node.members().filter(m => m.isConnected).length
  await until(() => nodes.every(node => connected(node) === 3))
  using _held = bucket.hold()
  for (const nodeId of [1, 2]) cluster.network.cutOff(nodeId)
  await until(() => nodes.every(node => connected(node) === 1 && node.leaderOf(0) === undefined))
  cluster.network.heal()
  await until('a write is committed', () =>
    put(nodes[1]).then(
      () => true,
      () => false,
    ),
  )
})
