/**
 * Goal: fetches share their reads at leaders of 0.10.0 too, and its nodes follow newer leaders.
 * Method: consumers (followed-logs.ts) on members and stateless nodes of both releases, and on an
 * attached store. A leader of each release is killed while they wait.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { Metastore } from '../../src/index.ts'
import { SharedRead } from '../../src/main/api/shared-read.ts'
import { partitionOf } from '../store/append/calls.ts'
import { FollowedLogs } from '../store/append/followed-logs.ts'
import { leadBy } from '../store/cluster/calls.ts'
import { TestCluster } from '../store/cluster/test-cluster.ts'
import { Dice } from '../support/dice.ts'
import { seeds } from '../support/seeds.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { until } from '../support/until.ts'
import { COMMITS, releaseOf } from './release-builds.ts'

test('consumers of 0.10.0 and of this release follow leaders of both', async t => {
  const old = (await releaseOf(COMMITS['0.10.0']))?.Metastore
  if (old === undefined) return t.skip('the checkout lacks the commit of 0.10.0')
  const bucket = await temporaryDirectory()
  t.after(() => rm(bucket, { recursive: true }))
  await using cluster = await TestCluster.start(
    3,
    { shards: 1, objectStore: `file:${bucket}` },
    { releases: [old, Metastore, Metastore], cluster: { electionTimeoutMs: 1000 } },
  )
  await using oldGuest = await old.open(cluster.statelessOptions())
  await using guest = await Metastore.open(cluster.statelessOptions())
  await using attached = await Metastore.attach(guest.share())
  const shared = t.mock.method(SharedRead.prototype, 'run').mock
  const logs = new FollowedLogs([0, 1, 2].map(partitionOf), new Dice(seeds(1)[0]))
  using _ = { [Symbol.dispose]: () => logs.stop() }
  const stores = { oldGuest, guest, attached, member: cluster.node(3) }
  for (const [name, store] of Object.entries(stores)) logs.follow(name, store, 5)
  const deliver = async (): Promise<void> => {
    for (let i = 0; i < 4; i++) {
      await Promise.all([logs.append(guest), logs.append(oldGuest)])
      await until('the consumers have all appends', () => logs.lagging() === '')
    }
  }
  for (const leader of [1, 2]) {
    await leadBy(cluster.node(3), leader)
    shared.resetCalls()
    await deliver()
    assert.ok(shared.callCount() > 0)
    await Promise.all([deliver(), cluster.node(leader).close({ abrupt: true })])
    if (leader === 1) await cluster.open(leader)
  }
})
