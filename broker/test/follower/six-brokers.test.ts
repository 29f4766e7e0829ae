/**
 * Goal: with more brokers than voters, each partition still has a replica to read in each rack.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { partitionsAt, TIMEOUT } from '../cluster/calls.ts'
import { call, until } from '../support/kit.ts'

const RACKS = ['a', 'a', 'b', 'b', 'c', 'c']

test('each rack of six brokers serves every partition', TIMEOUT, async () => {
  const metastore = { shards: 2, cluster: { electionTimeoutMs: 1000 } }
  await using cluster = await Broker.startCluster({
    brokers: 6,
    racks: RACKS,
    metastore,
    partitions: 2,
  })
  await cluster.produce(
    'orders',
    [0, 1].map(partition => ({ value: 'tea', partition })),
  )
  for (const { partitionIndex, replicaNodes } of await partitionsAt(
    cluster.addresses[5],
    'orders',
  )) {
    assert.deepEqual(replicaNodes.map(id => RACKS[id - 1]).sort(), ['a', 'b', 'c'])
    for (const replica of replicaNodes) {
      const partitions = [
        { partition: partitionIndex, currentLeaderEpoch: -1, partitionMaxBytes: 1000 },
      ]
      const request = {
        rackId: RACKS[replica - 1],
        maxBytes: 1000,
        topics: [{ topic: 'orders', partitions }],
      }
      const fetchAt = async (id: number) =>
        (await call(cluster.addresses[id - 1], 'Fetch', 12, request)).responses[0].partitions[0]
      await until(`broker ${replica} is named, and serves`, async () => {
        const leader = await cluster.leaderOf('orders', partitionIndex)
        const named = leader === replica ? leader : (await fetchAt(leader)).preferredReadReplica
        return named === replica && Buffer.concat((await fetchAt(replica)).records ?? []).length > 0
      })
    }
  }
})

test('each broker needs a rack', async () => {
  await assert.rejects(Broker.startCluster({ racks: ['a'] }), /one rack for each of the 3 brokers/)
})
