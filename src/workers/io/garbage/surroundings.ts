/**
 * Reads the parts of the bucket that protect a shard's objects: leases and checkpoints, the other
 * shards, whose manifests may name its tables, and its relatives, which share callers' objects.
 */
import {
  CLUSTER_PREFIX,
  checkpointNameOf,
  checkpointPrefix,
  clusterIdOf,
  leasePrefix,
  manifestOfKey,
  manifestPrefix,
  originKey,
  tableKey,
} from '../../../codec/bucket/bucket-layout.ts'
import {
  CHECKPOINT_OBJECT,
  CLUSTER_OBJECT,
  LEASE_OBJECT,
  MANIFEST_OBJECT,
  type ObjectKind,
  ORIGIN_OBJECT,
} from '../../../codec/bucket/bucket-objects.ts'
import type { CheckpointFile } from '../../../codec/bucket/checkpoint-file.ts'
import type { ClusterFile } from '../../../codec/bucket/cluster-file.ts'
import type { LeaseFile } from '../../../codec/bucket/lease-file.ts'
import type { Manifest } from '../../../codec/bucket/manifest.ts'
import { type OriginFile, sharedHistory } from '../../../codec/bucket/origin-file.ts'
import { readObject } from '../../../shared/bucket/bucket-reads.ts'
import type { BucketAccess } from '../bucket-access.ts'
import type { Found, Relative } from './decide.ts'

export interface Surroundings {
  /** Tables that manifests of other clusters name. */
  foreignTables: Set<string>
  relatives: Relative[]
  /** The other shards of the same cluster. Their manifests are not read yet. */
  siblings: string[]
}

export async function readSurroundings(bucket: BucketAccess, shard: string): Promise<Surroundings> {
  const surroundings: Surroundings = { foreignTables: new Set(), relatives: [], siblings: [] }
  const own = await readOrigin(bucket, shard)
  for (const { clusterId, shards } of await readClusters(bucket)) {
    if (shards.includes(shard)) {
      surroundings.siblings.push(...shards.filter(other => other !== shard))
      continue
    }
    for (const other of shards) {
      const manifests = await readManifests(bucket, other)
      addTables(surroundings.foreignTables, manifests)
      const sharedUpTo = sharedHistory(own, await readOrigin(bucket, other))
      if (sharedUpTo === undefined) continue
      const leases = await readLeases(bucket, other)
      const checkpoints = await readCheckpoints(bucket, clusterId)
      surroundings.relatives.push({
        ...{ clusterId, shard: other, sharedUpTo, manifests, leases, checkpoints },
      })
    }
  }
  return surroundings
}

export function addTables(keys: Set<string>, manifests: readonly Found<Manifest>[]): void {
  for (const { content } of manifests) for (const table of content.tables) keys.add(tableKey(table))
}

export async function readClusters(bucket: BucketAccess): Promise<ClusterFile[]> {
  const isCluster = (key: string): boolean => clusterIdOf(key) !== undefined
  const found = await readAll(bucket, CLUSTER_PREFIX, isCluster, CLUSTER_OBJECT)
  return found.map(({ content }) => content)
}

/** All manifests of a shard, committed or not. */
export function readManifests(bucket: BucketAccess, shard: string): Promise<Found<Manifest>[]> {
  const isManifest = (key: string): boolean => manifestOfKey(key) !== undefined
  return readAll(bucket, manifestPrefix(shard), isManifest, MANIFEST_OBJECT)
}

export function readLeases(bucket: BucketAccess, shard: string): Promise<Found<LeaseFile>[]> {
  return readAll(bucket, leasePrefix(shard), key => key.endsWith('.json'), LEASE_OBJECT)
}

export function readCheckpoints(
  bucket: BucketAccess,
  clusterId: string,
): Promise<Found<CheckpointFile>[]> {
  const isCheckpoint = (key: string): boolean => checkpointNameOf(key) !== undefined
  return readAll(bucket, checkpointPrefix(clusterId), isCheckpoint, CHECKPOINT_OBJECT)
}

async function readAll<T>(
  bucket: BucketAccess,
  prefix: string,
  isOne: (key: string) => boolean,
  kind: ObjectKind<T>,
): Promise<Found<T>[]> {
  const found: Found<T>[] = []
  for (const object of await bucket.list(prefix)) {
    const { key } = object
    // Null if its own shard has collected it since it was listed.
    const content = isOne(key) ? await readObject(bucket, kind, key) : null
    if (content !== null) found.push({ object, content })
  }
  return found
}

async function readOrigin(bucket: BucketAccess, shard: string): Promise<OriginFile> {
  const origin = await readObject(bucket, ORIGIN_OBJECT, originKey(shard))
  return origin ?? { shard, ancestors: [] }
}
