/**
 * Finds the other clusters of the bucket that hold the data format. Every cluster reads the files
 * of all active ones, related or not, so none may write a format that another cannot read.
 *
 * Invariants
 *  1. A cluster allows the format that it has, and any that all its members' claims allow. A claim
 *     states what a release can read, so two upgraded clusters never wait for each other.
 *  2. A file of another cluster that is damaged or denied allows nothing, and fails no caller.
 */
import type { DataFormatHolder } from '../../api.ts'
import {
  CLUSTER_PREFIX,
  claimedNodes,
  claimKey,
  clusterIdOf,
  clusterKey,
} from '../../codec/bucket/bucket-layout.ts'
import { CLUSTER_OBJECT } from '../../codec/bucket/bucket-objects.ts'
import { dataFormatOf } from '../../codec/bucket/cluster-file.ts'
import { isNewerFormat } from '../../codec/errors.ts'
import { isFormat1Error } from '../../codec/files/format-1.ts'
import { decodeClaim, encodeClaim, type Opening } from '../../codec/files/node-file.ts'
import { DATA_FORMAT_MAX, UNNAMED } from '../../codec/versions.ts'
import { readJsonBytes, readObject } from '../../shared/bucket/bucket-reads.ts'
import { mapConcurrent } from '../../shared/map-concurrent.ts'
import { allowedFormat, type FormatLimit } from '../options/format-limit.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'

const CLUSTERS_AT_ONCE = 8

export type HoldingCluster = DataFormatHolder & { clusterId: string }

/** The newest format that a new cluster may begin with. */
export async function firstFormat(
  io: IoRunner,
  options: FormatLimit & { readonly clusterId?: string | undefined },
): Promise<number> {
  const keys = await io.run({ type: 'keys', prefix: CLUSTER_PREFIX })
  const holders = await holdingClusters(io, keys, options.clusterId)
  return Math.min(allowedFormat(options), ...holders.map(one => one.dataFormatMax))
}

/** @param keys a listing of `cluster/` */
export async function holdingClusters(
  io: IoRunner,
  keys: readonly string[],
  ownId: string | undefined,
): Promise<HoldingCluster[]> {
  const others = keys.flatMap(key => clusterIdOf(key) ?? []).filter(id => id !== ownId)
  const found = await mapConcurrent(others, CLUSTERS_AT_ONCE, id => holdingCluster(io, keys, id))
  return found.filter(holder => holder !== undefined)
}

/** @returns undefined if that cluster is retired, or allows this release's newest format */
export async function holdingCluster(
  io: IoRunner,
  keys: readonly string[],
  clusterId: string,
): Promise<HoldingCluster | undefined> {
  const holder: HoldingCluster = {
    name: `cluster ${clusterId}`,
    clusterId,
    version: null,
    dataFormatMax: UNNAMED.dataFormat,
  }
  try {
    const cluster = await readObject(bucketOf(io), CLUSTER_OBJECT, clusterKey(clusterId))
    if (cluster === null || dataFormatOf(cluster) === DATA_FORMAT_MAX) return undefined
    holder.dataFormatMax = dataFormatOf(cluster)
    const claims = await claimsOfMembers(io, keys, clusterId)
    const oldest = claims.sort((a, b) => limitOf(a) - limitOf(b)).at(0)
    if (oldest === undefined) return holder
    holder.version = oldest.waymarkVersion ?? UNNAMED.version
    holder.dataFormatMax = Math.max(holder.dataFormatMax, limitOf(oldest))
    return holder.dataFormatMax < DATA_FORMAT_MAX ? holder : undefined
  } catch (error) {
    // A newer release reads every format of this one, and 0.1.0 reads none of them.
    return isNewerFormat(error) || isFormat1Error(error) ? undefined : holder
  }
}

function limitOf({ dataFormatMax = UNNAMED.dataFormat }: Opening): number {
  return dataFormatMax
}

async function claimsOfMembers(
  io: IoRunner,
  keys: readonly string[],
  clusterId: string,
): Promise<Opening[]> {
  const claims = new Map<number, Opening>()
  for (const nodeId of claimedNodes(keys, clusterId)) {
    const key = claimKey(clusterId, nodeId)
    const bytes = await readJsonBytes(bucketOf(io), key)
    if (bytes !== null) claims.set(nodeId, decodeClaim(bytes, key))
  }
  for (const nodeId of [...claims.values()].flatMap(one => one.nonMembers ?? [])) {
    claims.delete(nodeId)
  }
  return [...claims.values()]
}

/**
 * Tells the other clusters, through the claim at `key`, which claims to ignore. The claim of a
 * removed member stays in the bucket, and would hold their format for ever.
 */
export async function declareNonMembers(
  io: IoRunner,
  key: string,
  nonMembers: number[],
): Promise<void> {
  const from = await readJsonBytes(bucketOf(io), key)
  if (from === null) return
  const claim = decodeClaim(from, key)
  if (String(claim.nonMembers ?? []) === String(nonMembers)) return
  await io.run({ type: 'replace', key, from, bytes: encodeClaim({ ...claim, nonMembers }) })
}
