/**
 * Goal: a fetch on a node without a replica is woken whether it or its leader runs 0.9.0, which has
 * no long poll, and while the leader changes its release.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { engineOf } from '../../src/main/api/metastore.ts'
import { append, basesOf } from '../store/append/calls.ts'
import { TP } from '../store/threads/actor.ts'
import { until } from '../support/until.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { COMMITS, releaseOf, thisRelease } from './release-builds.ts'

const LONG = { waitMs: 3_600_000, timeoutMs: 120_000 }

test('a node polls a leader of 0.9.0, and holds a long poll at a newer one', async t => {
  const [present, old] = [await thisRelease(), await releaseOf(COMMITS['0.9.0'])]
  if (old === undefined) return t.skip('the checkout lacks the commit of 0.9.0')
  const settings = { replicationFactor: 1 }
  await using cluster = await MixedCluster.start([old, present, old], { shards: 1 }, settings)
  const wait = (offset: number, minBytes: number) =>
    Promise.all(
      [2, 3].map(id =>
        cluster.node(id).planFetch([{ topicPartition: TP, offset }], { ...LONG, minBytes }),
      ),
    )
  const reads = t.mock.method(engineOf(cluster.node(2)).clusterShards[0], 'read').mock
  const throughout = wait(0, 30)
  for (const [offset, release] of [old, present, old].entries()) {
    const waiting = wait(offset, 1)
    await until(() => engineOf(cluster.node(2)).waits.count === 2)
    if (offset > 0) await cluster.run(1, release, settings)
    reads.resetCalls()
    await until(() =>
      release === old
        ? reads.callCount() > 5
        : engineOf(cluster.node(1)).shards[0].logWatches.isActive,
    )
    await append(cluster.node(1), {})
    assert.deepEqual((await waiting).flatMap(basesOf), [[offset], [offset]])
  }
  assert.deepEqual((await throughout).flatMap(basesOf), new Array(2).fill([0, 1, 2]))
})
