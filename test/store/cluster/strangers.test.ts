/**
 * Goal: members know each other by their certificates. A node with other certificates, or of
 * another cluster, takes no part and disturbs no member.
 * Method: a cluster of three with mutual TLS, and nodes that do not belong to it.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Metastore } from '../../../src/index.ts'
import type { ClusterOptions } from '../../../src/main/options/cluster-options.ts'
import { memoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { tlsOf } from '../../main/net/members.ts'
import { bytes, PLACES, settledLeadersOf } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const [PLACE] = PLACES
/** So long that a busy machine alone does not reach it. The strangers have a short one. */
const ELECTION_TIMEOUT_MS = 1500

test('strangers take no part in a cluster with certificates, and it does not notice', {
  timeout: 90_000,
}, async () => {
  const tls = tlsOf('member')
  const settings = { tls, electionTimeoutMs: ELECTION_TIMEOUT_MS, heartbeatIntervalMs: 100 }
  await using cluster = await TestCluster.start(3, {}, { cluster: settings })
  await cluster.node(1).records('k').put(PLACE, 'a', bytes('1'))
  await settledLeadersOf(cluster.node(1))
  await cluster.close(3)
  const terms = async (): Promise<number[]> =>
    (await cluster.node(1).status()).shards.map(({ term }) => term)
  // Node 3 has handed over its shards, so there should be no election from now on.
  await settled(terms)
  const before = await terms()

  const clusterId = '5d9b3c1e-7a44-4f0e-8a11-2f1c9d7e6b05'
  const strangers: { known: Partial<ClusterOptions>; clusterId?: string }[] = [
    { known: {} },
    { known: { tls: tlsOf('other-member') } },
    { known: { secret: 'a secret of the tests' } },
    { known: { tls }, clusterId },
  ]
  const clusterKey = `cluster/${cluster.node(1).clusterId}/cluster.json`
  const clusterFile = await memoryObjectStore(cluster.bucket.slice('memory:'.length)).get(
    clusterKey,
  )
  assert.ok(clusterFile)
  for (const [i, { known, clusterId = cluster.node(1).clusterId }] of strangers.entries()) {
    // They get another bucket, because the cluster's knows that node 3 has another dataDir.
    const bucket = `strangers-${process.pid}-${i}`
    await memoryObjectStore(bucket).put(clusterKey, clusterFile)
    const members = cluster.ports.map((port, at) => ({ nodeId: at + 1, host: '127.0.0.1', port }))
    const opening = Metastore.open({
      dataDir: `${cluster.directory}/stranger-${i}`,
      objectStore: `memory:${bucket}`,
      shards: 2,
      workers: 1,
      clusterId,
      cluster: {
        ...{ nodeId: 3, listen: { host: '127.0.0.1', port: cluster.ports[2] }, members },
        ...{ electionTimeoutMs: 300, heartbeatIntervalMs: 50 },
        ...known,
      },
    })
    if (clusterId !== cluster.node(1).clusterId) {
      // Members with the same certificates say that they belong to another cluster.
      await assert.rejects(opening, { code: 'CONFLICT', message: /node \d is of cluster/ })
      continue
    }
    const stranger = await opening
    await sleep(700)
    const { shards } = await stranger.status()
    assert.ok(
      shards.every(({ leader }) => leader === null),
      `stranger ${i} has a leader`,
    )
    const stale = { consistency: 'stale' } as const
    assert.equal(await stranger.records('k').get(PLACE, 'a', stale), undefined)
    await cluster
      .node(2)
      .records('k')
      .put(PLACE, 'a', bytes(`${i}`))
    await stranger.close()
  }
  assert.deepEqual(await terms(), before)
  await cluster.open(3)
  assert.deepEqual(await cluster.node(3).records('k').get(PLACE, 'a'), bytes('2'))
})

/** Waits until the numbers have not changed for longer than an election takes. */
async function settled(numbers: () => Promise<number[]>): Promise<void> {
  for (let before = ''; ; ) {
    const now = (await numbers()).join()
    if (now === before) return
    before = now
    await sleep(2 * ELECTION_TIMEOUT_MS)
  }
}
