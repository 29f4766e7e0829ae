/**
 * Goal: a leader that loses the bucket gives up its shard, also if no request was under way then,
 * so that only the checks of its claim fail.
 * Method: three nodes in one process, of which one has a way of its own to the bucket.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { claimKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { TestBucket } from '../../support/test-bucket.ts'
import { until } from '../../support/until.ts'
import { bytes, leadBy, PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

const LOSSES: Record<string, (way: TestBucket, claim: string) => unknown> = {
  'is cut off': way => way.fail({}, new Error('connect ETIMEDOUT')),
  'lacks its claim': (way, claim) => way.inner.delete([claim]),
}

for (const [name, lose] of Object.entries(LOSSES)) {
  test(`a leader whose bucket ${name} gives up its shard`, { timeout: 120_000 }, async () => {
    const bucket = new TestBucket()
    const options = { shards: 1, objectStore: bucket, tailIntervalMs: 100 }
    await using cluster = await TestCluster.start(3, options)
    const way = new TestBucket(bucket.inner)
    await cluster.close(1)
    const [node, other] = [await cluster.open(1, { objectStore: way }), cluster.node(2)]
    await leadBy(node, 1)
    await other.records('k').put(PLACES[0], 'a', bytes('1'))
    await node.shipTail()
    await lose(way, claimKey((await node.status()).clusterId, 1))
    await until('node 1 is sick, and another one leads', async () => {
      // A write may meet the hand-over; only its shipment matters.
      await Promise.allSettled([other.records('k').put(PLACES[0], 'a', bytes('2'))])
      const { troubles = [] } = await node.status()
      const isSick = troubles.some(({ part, state }) => part === 'bucket' && state === 'sick')
      return isSick && (other.leaderOf(0)?.nodeId ?? 1) !== 1
    })
    await other.shipTail()
    assert.deepEqual(await other.records('k').get(PLACES[0], 'a'), bytes('2'))
  })
}
