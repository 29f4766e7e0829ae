/** One node or three, each with a broker and its own link to the bucket. */

import assert from 'node:assert/strict'
import { closeAnyway } from '../../../test/support/closing.ts'
import { until } from '../../../test/support/until.ts'
import type { Ends } from '../../src/base/ending.ts'
import type { RequestOf } from '../../src/protocol/apis.ts'
import { recordsOf } from '../leaderless/rig/records.ts'
import { withClient } from '../support/wire-client.ts'
import { type BrokerKind, PARTITIONS } from './brokers.ts'
import { NodeBucket } from './links.ts'
import type { World } from './worlds.ts'

const HOST = '127.0.0.1'
const SHARDS = [0, 1, 2]
const FETCH_BYTES = 64 * 1024 * 1024

export interface Cluster {
  readonly servers: readonly string[]
  readonly buckets: readonly NodeBucket[]
  /** Changes of a shard's leader since the start. */
  moves(): number
  /** The text of each broker. */
  metrics(): Promise<string[]>
}

export async function startCluster(
  world: World,
  kind: BrokerKind,
  nodes: number,
  ends: Ends,
): Promise<Cluster> {
  const addressesFrom = (first: number) =>
    world.ports.slice(first, first + nodes).map((port, i) => ({ nodeId: i + 1, host: HOST, port }))
  const [addresses, members] = [addressesFrom(0), addressesFrom(3)]
  const buckets = members.map(() => new NodeBucket(world.objects))
  const stores = await Promise.all(
    members.map(async ({ nodeId, ...listen }, i) => {
      const store = await world.openStore({
        ...{ dataDir: `${world.directory}/node-${nodeId}`, objectStore: buckets[i] },
        ...{ shards: SHARDS.length, workers: 1, ioThreads: { min: 1, max: 1 }, durability: 'os' },
        ...{ openTimeoutMs: 120_000, ...kind.storeOptions },
        ...(nodes > 1 && { cluster: { nodeId, listen, members, rack: `zone-${i}` } }),
      })
      ends.add(() => closeAnyway(store))
      return store
    }),
  )
  await until('each node leads a shard', () => {
    const leaders = new Set(SHARDS.map(shard => stores[0].leaderOf(shard)?.nodeId))
    return leaders.size === nodes && !leaders.has(undefined)
  })
  const brokers = await Promise.all(
    stores.map(async (store, i) => {
      const broker = await kind.start(store, addresses[i], addresses)
      ends.add(() => closeAnyway(broker))
      return broker
    }),
  )
  const servers = addresses.map(({ host, port }) => `${host}:${port}`)
  let moves = 0
  stores[0].on('leader', () => moves++)
  const metrics = (): Promise<string[]> => Promise.all(brokers.map(broker => broker.metrics()))
  return { servers, buckets, moves: () => moves, metrics }
}

export async function refusedBatches(cluster: Cluster): Promise<number> {
  const text = (await cluster.metrics()).join('\n')
  const samples = text.matchAll(/^\w+_refused_batches_total\S* (\d+)$/gm)
  return [...samples].reduce((sum, [, count]) => sum + Number(count), 0)
}

/** The most that a broker holds for Produce requests. */
export async function produceBytes(cluster: Cluster): Promise<number> {
  const sample = /^waymark_broker_memory_bytes{share="produce"} (\d+)$/m
  return Math.max(...(await cluster.metrics()).map(text => Number(sample.exec(text)?.[1])))
}

/** The labels of each partition's records, by offset. Both brokers serve Fetch 4. */
export async function readLabels({ servers }: Cluster, topic: string): Promise<string[][]> {
  const logs: string[][] = Array.from({ length: PARTITIONS }, () => [])
  for (const [partition, labels] of logs.entries()) {
    // Only a leader answers without an error.
    await until(`partition ${partition} is read`, async () => {
      for (const server of servers) {
        const found = await fetchFrom(server, topic, partition, labels.length)
        if (found.errorCode !== 0) continue
        for (const { offset, value } of recordsOf(Buffer.concat(found.records), partition)) {
          assert.equal(offset, labels.length, `an offset of partition ${partition}`)
          labels.push(value.slice(0, value.indexOf(' ')))
        }
        return labels.length >= found.highWatermark
      }
      return false
    })
  }
  return logs
}

async function fetchFrom(server: string, topic: string, partition: number, fetchOffset: number) {
  const partitions = [{ partition, fetchOffset, partitionMaxBytes: FETCH_BYTES }]
  const request = {
    ...{ replicaId: -1, maxWaitMs: 0, minBytes: 0, maxBytes: FETCH_BYTES, isolationLevel: 0 },
    topics: [{ topic, partitions }],
  }
  const { responses } = await withClient(server, client =>
    client.call('Fetch', 4, request as RequestOf<'Fetch'>),
  )
  return responses[0].partitions[0]
}
