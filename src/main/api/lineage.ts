/**
 * Where a restored cluster comes from, and which clusters share objects with it. For the broker,
 * which finishes a restore; the package does not export this.
 */
import { originKey } from '../../codec/bucket/bucket-layout.ts'
import { ORIGIN_OBJECT } from '../../codec/bucket/bucket-objects.ts'
import type { ClusterFile } from '../../codec/bucket/cluster-file.ts'
import { type OriginFile, type ShardSource, sharedHistory } from '../../codec/bucket/origin-file.ts'
import { isFormat1Error } from '../../codec/files/format-1.ts'
import { uuidBytes } from '../../codec/uuid.ts'
import { readObject } from '../../shared/bucket/bucket-reads.ts'
import type { ResultOf } from '../../shared/reads/index.ts'
import { clusterIdsIn, readCluster } from '../bootstrap/read-cluster.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'
import { keepingAwake } from '../threads/worker-thread.ts'
import { engineOf, type Metastore } from './metastore.ts'

/** undefined: the shard was not restored, or by a release that did not note its source. */
export async function sourceOf(store: Metastore, shard: number): Promise<ShardSource | undefined> {
  const { io, cluster } = engineOf(store)
  return (await keepingAwake(readOrigin(io, cluster.shards[shard]))).source
}

/** The first voters. A restored cluster has one: the node that has restored it. */
export function foundersOf(store: Metastore): readonly number[] {
  return engineOf(store).cluster.founders ?? []
}

/** Of at most 1000 objects. `used`: it has extents, or is preregistered. */
export function objectStatesOf(
  store: Metastore,
  shard: number,
  objectIds: readonly string[],
): Promise<ResultOf<'getObjectStates'>> {
  const ids = objectIds.map(id => uuidBytes(id))
  return engineOf(store).clusterShards[shard].read('getObjectStates', ids)
}

/** The clusters in the bucket for whose sake this one deletes no object (docs/storage.md). */
export async function relativesOf(store: Metastore): Promise<string[]> {
  const { io, cluster } = engineOf(store)
  return await keepingAwake(relativesIn(io, cluster))
}

export async function relativesIn(io: IoRunner, own: ClusterFile): Promise<string[]> {
  const others = (await clusterIdsIn(io)).filter(id => id !== own.clusterId)
  if (others.length === 0) return []
  const origin = await readOrigin(io, own.shards[0])
  const isRelative = async (id: string): Promise<boolean> => {
    try {
      const { shards } = await readCluster(io, id, 'cluster')
      return sharedHistory(origin, await readOrigin(io, shards[0])) !== undefined
    } catch (error) {
      if (!isFormat1Error(error)) throw error
      return id === origin.source?.clusterId
    }
  }
  const relatives: string[] = []
  for (const id of others) if (await isRelative(id)) relatives.push(id)
  return relatives
}

async function readOrigin(io: IoRunner, shard: string): Promise<OriginFile> {
  const origin = await readObject(bucketOf(io), ORIGIN_OBJECT, originKey(shard))
  return origin ?? { shard, ancestors: [] }
}
