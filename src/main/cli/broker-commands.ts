/** What `waymark-broker restore` and `retire` do with the bucket, without an open store. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { clusterKey } from '../../codec/bucket/bucket-layout.ts'
import { decodeCluster } from '../../codec/bucket/cluster-file.ts'
import { conflict, invalidRequest } from '../../codec/errors.ts'
import { relativesIn } from '../api/lineage.ts'
import { checkUuid } from '../base/checks.ts'
import { DataDir } from '../bootstrap/data-dir.ts'
import { clusterIdsIn, readCluster } from '../bootstrap/read-cluster.ts'
import type { RestoreFrom } from '../bootstrap/restore-request.ts'
import { checkOptions, type MetastoreOptions } from '../options/options.ts'
import { parseTime } from './arguments.ts'
import { withBucket } from './connect.ts'
import { chooseCluster, pointOf } from './offline-commands.ts'

export { plural } from '../base/units.ts'

export interface RestoreFlags {
  readonly from?: string
  readonly checkpoint?: string
  readonly timestamp?: string
  readonly partial?: true
}

/**
 * What the flags ask to restore. Refuses before a dataDir is made.
 * @throws INVALID_REQUEST; CONFLICT when the dataDir has a cluster
 */
export async function restoreFromOf(
  options: MetastoreOptions,
  { from, checkpoint, timestamp, partial }: RestoreFlags,
): Promise<RestoreFrom> {
  const at = pointOf({
    ...(checkpoint !== undefined && { checkpoint }),
    ...(timestamp !== undefined && { timestamp: timeOf(timestamp) }),
  })
  if (await DataDir.isCreated(options.dataDir)) {
    throw conflict(`dataDir ${options.dataDir} already has a cluster; restore into an empty one`)
  }
  const clusterId = await withBucket(options, async io => {
    // A restore that broke off may have left the new cluster in the bucket, and goes on with it.
    const { clusterId: newId } = checkOptions(options)
    const isTaken = (await clusterIdsIn(io)).some(id => id === newId)
    if (isTaken && !(await DataDir.isBeingCreated(options.dataDir))) {
      throw invalidRequest(`the bucket already has cluster ${newId}; set a new metastore.clusterId`)
    }
    const id = await chooseCluster(io, from, '--from', newId)
    await readCluster(io, id, '--from')
    return id
  })
  return { clusterId, at, partial: partial === true }
}

function timeOf(text: string): number {
  try {
    return parseTime(text)
  } catch (error) {
    throw invalidRequest(`--timestamp: ${(error as Error).message}`)
  }
}

/**
 * Deletes the cluster.json of a relative of the dataDir's cluster, which may be running.
 * @returns the relatives that are left
 * @throws INVALID_REQUEST for any other cluster, above all the dataDir's own
 */
export async function retireRelative(options: MetastoreOptions, id: string): Promise<string[]> {
  const { dataDir } = options
  checkUuid(id, 'clusterId')
  if (!(await DataDir.isCreated(dataDir))) {
    throw invalidRequest(`dataDir ${dataDir} has no cluster; use the config of a broker that stays`)
  }
  const file = join(dataDir, 'cluster.json')
  const own = decodeCluster(await readFile(file), file)
  if (id === own.clusterId) {
    throw invalidRequest(`${id} is the cluster of dataDir ${dataDir}; name the one that is gone`)
  }
  return await withBucket(options, async io => {
    await readCluster(io, own.clusterId, "the dataDir's cluster")
    const relatives = await relativesIn(io, own)
    if (!relatives.includes(id)) {
      const known = relatives.join(', ') || 'none'
      throw invalidRequest(`${id} is no relative of ${own.clusterId}; the bucket has ${known}`)
    }
    await io.run({ type: 'remove', keys: [clusterKey(id)] })
    return relatives.filter(other => other !== id)
  })
}
