/**
 * Goal: as rolling-upgrade.test.ts, for the releases before 0.9.0. Nodes of all releases share a
 * cluster.
 * Method: each release is built from its commit.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { until } from '../support/until.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { COMMITS, isBefore, releaseOf, thisRelease, type Version } from './release-builds.ts'
import {
  Client,
  NO_HISTORY,
  releasesOf,
  repeated,
  upgradeUnderLoad,
  WRITES_A_STEP,
} from './upgrade-under-load.ts'

/** In election timeouts. A leader looks for a shard to hand back after every four. */
const REST_TIMEOUTS = 6

test('0.8.0 is upgraded node by node under load, and nodes can go back to it and to 0.7.0', t =>
  upgradeUnderLoad(t, '0.8.0', '0.7.0'))

test('0.6.0 is upgraded node by node under load, and nodes can go back', t =>
  upgradeUnderLoad(t, '0.6.0', '0.6.0'))

test('0.5.0 is upgraded node by node under load, and nodes can go back to it and to 0.4.0', t =>
  upgradeUnderLoad(t, '0.5.0', '0.4.0'))

test('0.3.0 is upgraded node by node under load, and nodes can go back', t =>
  upgradeUnderLoad(t, '0.3.0', '0.3.0'))

test('nodes of all earlier releases join a cluster that this release has created', async t => {
  const earlier = await releasesOf(...(Object.keys(COMMITS) as Version[]))
  if (earlier === undefined) return t.skip(NO_HISTORY)
  const present = await thisRelease()
  // Each release gets a replica of the client's shard.
  const settings = { replicationFactor: earlier.length + 1 }
  await using cluster = await MixedCluster.start([present, ...earlier], {}, settings)
  await until('all is well', async () => (await cluster.overview(2, present)).health === 'healthy')
  const client = new Client(cluster, 0)
  for (let i = 0; i < WRITES_A_STEP; i++) await client.append()
  for (const node of cluster.nodes.values()) await repeated(() => client.check(node))
  // Releases before 0.6.0 report neither load nor traffic.
  const reporting = 1 + Object.keys(COMMITS).filter(one => !isBefore(one, '0.6.0')).length
  await until('only the releases from 0.6.0 on have a load', async () => {
    const { members } = await cluster.overview(1, present)
    return members.every(
      ({ nodeId, isUp, load }) => isUp && (load !== null) === nodeId <= reporting,
    )
  })
  for (const nodeId of (await cluster.node(1).trafficOfMembers()).keys())
    assert.ok(nodeId > 1 && nodeId <= reporting)
})

test('five nodes of 0.3.0 get racks, and hand no shard back and forth', async t => {
  const commit = COMMITS['0.3.0']
  const [old, present] = [await releaseOf(commit), await thisRelease()]
  if (old === undefined) return t.skip(`the checkout has no git history with commit ${commit}`)
  const ids = [1, 2, 3, 4, 5]
  const settings = { electionTimeoutMs: 500 }
  await using cluster = await MixedCluster.start(
    ids.map(() => old),
    { shards: 5, durability: 'os' },
    settings,
  )
  const tenures = async () => {
    const all = await Promise.all(ids.map(id => cluster.node(id).status()))
    return ids.map((_, shard) =>
      all.flatMap(({ shards }, i) => {
        const { role, term } = shards[shard]
        return role === 'leader' ? [{ nodeId: i + 1, term }] : []
      }),
    )
  }
  /** Two members that disagree about a shard never let it rest. */
  const restingLeaders = async () => {
    for (let looks = 0, before = {}; ; looks++) {
      const now = await tenures()
      const isLed = now.every(({ length }) => length === 1)
      if (isLed && isDeepStrictEqual(now, before)) return now.map(([{ nodeId }]) => nodeId)
      assert.ok(looks < 20, `the leaders do not come to rest: ${JSON.stringify([before, now])}`)
      before = now
      await sleep(REST_TIMEOUTS * settings.electionTimeoutMs)
    }
  }
  const upgrade = (id: number) => cluster.run(id, present, { ...settings, rack: `rack-${id % 3}` })
  const before = await restingLeaders()
  assert.ok(new Set(before).size < ids.length, 'in 0.3.0 a member leads nothing')
  // The releases choose other leaders, so each must meet the other in both roles.
  for (const some of [
    [1, 4],
    [2, 5],
  ]) {
    for (const id of some) await upgrade(id)
    await restingLeaders()
  }
  await upgrade(3)
  await until('each member leads a shard', async () => {
    return new Set((await tenures()).flat().map(({ nodeId }) => nodeId)).size === ids.length
  })
  await restingLeaders()
})
