/**
 * Goal: a new leader's first commits need nothing from the bucket, whatever the size of the data.
 * Method: three nodes; after the followers have told that they are ready, the leader is killed.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Formula } from '../../../bench/cold/formula.ts'
import type { Metastore } from '../../../src/index.ts'
import { SILENT } from '../../../src/main/base/logger.ts'
import { TABLE_GETS, TestBucket } from '../../support/test-bucket.ts'
import { until } from '../../support/until.ts'
import { append, by, requestOf } from '../append/calls.ts'
import { leadBy } from '../cluster/calls.ts'
import { TestCluster } from '../cluster/test-cluster.ts'
import { TP } from '../threads/actor.ts'
import { costOf } from './scene.ts'

const PARTITIONS = 200
const formula = new Formula('11111111-1111-4111-8111-111111111111', PARTITIONS, 1, PARTITIONS)
const ALL = formula.groups[0].partitions

async function commit(store: Metastore, partitions: readonly number[], round: number) {
  const options = { timeoutMs: 60_000, overload: 'wait' } as const
  const [id] = await store.preregisterObjects(formula.tp(0), 1, options)
  await store.addObjects(formula.commit(partitions, round, id), {
    ...options,
    onMisaligned: 'reject',
  })
}

for (const rounds of [40, 400]) {
  test(`the first commits after a failover make no get, with ${rounds} extents a partition`, async () => {
    const bucket = new TestBucket()
    let rehearsals = 0
    const debug = (_: object, message?: string): void => {
      if (message?.includes('has warmed its cache')) rehearsals++
    }
    const options = { objectStore: bucket, shards: 1, logger: { ...SILENT, debug } }
    await using cluster = await TestCluster.start(3, { ...options, durability: 'os' })
    await leadBy(cluster.node(1), 1)
    for (let round = 0; round < rounds; round++) await commit(cluster.node(1), ALL, round)
    await cluster.node(1).flush()
    await until('both followers are ready', async () => rehearsals >= 2)
    const warming = bucket.count(TABLE_GETS)
    assert.ok(warming > 0 && warming < 40, `the followers made ${warming} gets`)

    await cluster.node(1).close({ abrupt: true })
    await until(
      'there is a new leader',
      async () => (cluster.node(2).leaderOf(0)?.nodeId ?? 1) !== 1,
    )
    const leader = cluster.node(cluster.node(2).leaderOf(0)?.nodeId ?? 2)
    const { gets } = await costOf(bucket, async () => {
      for (const partition of ALL) await commit(leader, [partition], rounds)
    })
    assert.equal(gets, 0)
  })
}

for (const allFit of [true, false]) {
  test(`followers fetch producers ${allFit ? 'ahead' : 'only if all tables fit'}`, async () => {
    const bucket = new TestBucket()
    let isReady = false
    const debug = (_: object, message?: string): void => {
      if (message?.includes('has warmed its cache')) isReady = true
    }
    const options = { objectStore: bucket, shards: 1, logger: { ...SILENT, debug } }
    await using cluster = await TestCluster.start(
      2,
      { ...options, durability: 'os', ...(!allFit && { cacheBytesMax: 100_000 }) },
      { cluster: { electionTimeoutMs: 3000, replicationFactor: 2 } },
    )
    const [leader, follower] = [cluster.node(1), cluster.node(2)]
    await leadBy(leader, 1)
    // One partition has more blocks of producers than a page of the rehearsal.
    for (let first = 0; first < 80_000; first += 10_000) {
      const batches = Array.from({ length: 10_000 }, (_, i) => by(first + i, 0, 0))
      await leader.append(requestOf(await leader.newObjectId(TP), batches))
    }
    await leader.flush()
    await until('the follower is ready', () => isReady)
    if (!allFit) {
      const { fetchedBytes } = (await follower.status()).storage
      const { flushedBytes } = (await leader.status()).storage
      assert.ok(fetchedBytes < flushedBytes / 2, `${fetchedBytes} of ${flushedBytes} bytes`)
      return
    }
    await leadBy(follower, 2)
    const next = Array.from({ length: 800 }, (_, i) => by(100 * i + 99, 0, 1))
    const { gets } = await costOf(bucket, async () => {
      assert.equal((await append(follower, ...next))[799], 80_799)
    })
    assert.equal(gets, 0)
  })
}
