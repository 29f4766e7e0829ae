/** The clusters of a bucket: which there are, where they come from, and which share objects. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { ListedCluster } from '../../api.ts'
import { clusterKey } from '../../codec/bucket/bucket-layout.ts'
import { CLUSTER_OBJECT } from '../../codec/bucket/bucket-objects.ts'
import { type ClusterFile, decodeCluster } from '../../codec/bucket/cluster-file.ts'
import { lineageOf, sharedHistory } from '../../codec/bucket/origin-file.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { isFormat1Error } from '../../codec/files/format-1.ts'
import { readObject, readOrigin } from '../../shared/bucket/bucket-reads.ts'
import { checkUuid } from '../base/checks.ts'
import { DataDir } from '../bootstrap/data-dir.ts'
import { clusterIdsIn, readCluster } from '../bootstrap/read-cluster.ts'
import { retire } from '../bootstrap/retirement.ts'
import type { CheckedOptions } from '../options/options.ts'
import { bucketOf, type IoRunner, withIoPool } from '../threads/io-pool.ts'

/** The clusters in the bucket for whose sake `own` deletes no object (docs/inside/storage.md). */
export async function relativesIn(io: IoRunner, own: ClusterFile): Promise<string[]> {
  const others = (await clusterIdsIn(io)).filter(id => id !== own.clusterId)
  if (others.length === 0) return []
  const origin = await readOrigin(bucketOf(io), own.shards[0])
  const isRelative = async (id: string): Promise<boolean> => {
    try {
      const { shards } = await readCluster(io, id, 'cluster')
      return sharedHistory(origin, await readOrigin(bucketOf(io), shards[0])) !== undefined
    } catch (error) {
      if (!isFormat1Error(error)) throw error
      return id === origin.source?.clusterId
    }
  }
  const relatives: string[] = []
  for (const id of others) if (await isRelative(id)) relatives.push(id)
  return relatives
}

/** See Metastore.clusters(). */
export function listClusters(options: CheckedOptions): Promise<ListedCluster[]> {
  return withIoPool(options.objectStore, async io => {
    const clusters: ListedCluster[] = []
    for (const clusterId of await clusterIdsIn(io)) {
      const file = await readObject(bucketOf(io), CLUSTER_OBJECT, clusterKey(clusterId)).catch(
        (error: unknown) => {
          // A cluster of 0.1.0 must not hide the others.
          if (!isFormat1Error(error)) throw error
          return null
        },
      )
      if (file === null) continue
      clusters.push({ clusterId, shardCount: file.shards.length, createdAt: file.createdAt })
    }
    return clusters.sort((a, b) => a.createdAt - b.createdAt)
  })
}

/** See Metastore.retire(). */
export async function retireRelative(options: CheckedOptions, id: string): Promise<string[]> {
  const { dataDir } = options
  checkUuid(id, 'clusterId')
  if (!(await DataDir.isCreated(dataDir))) {
    throw invalidRequest(`dataDir ${dataDir} has no cluster; use the config of a node that stays`)
  }
  const file = join(dataDir, 'cluster.json')
  const own = decodeCluster(await readFile(file), file)
  if (id === own.clusterId) {
    throw invalidRequest(`${id} is the cluster of dataDir ${dataDir}; name the one that is gone`)
  }
  return await withIoPool(options.objectStore, async io => {
    await readCluster(io, own.clusterId, "the dataDir's cluster")
    const relatives = await relativesIn(io, own)
    if (!relatives.includes(id)) {
      const known = relatives.join(', ') || 'none'
      throw invalidRequest(`${id} is no relative of ${own.clusterId}; the bucket has ${known}`)
    }
    const cluster = await readCluster(io, id, 'cluster').catch((error: unknown) => {
      if (!isFormat1Error(error)) throw error
    })
    await retire(io, id, cluster?.shards, lineageOf(await readOrigin(bucketOf(io), own.shards[0])))
    return relatives.filter(other => other !== id)
  })
}
