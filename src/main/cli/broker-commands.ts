/** Turns the flags of `waymark-broker restore` into the `from` of Metastore.restore(). */
import { conflict, invalidRequest } from '../../codec/errors.ts'
import { Metastore } from '../api/metastore.ts'
import { DataDir } from '../bootstrap/data-dir.ts'
import { clusterIdsIn, readCluster } from '../bootstrap/read-cluster.ts'
import type { RestoreFrom } from '../bootstrap/restore-request.ts'
import { checkOptions, type MetastoreOptions } from '../options/options.ts'
import { parseTime } from './arguments.ts'
import { withBucket } from './connect.ts'
import { chooseCluster, pointOf } from './offline-commands.ts'

export { plural } from '../base/units.ts'
export { retireAsCommand } from './retire-command.ts'

export interface RestoreFlags {
  readonly from?: string
  readonly checkpoint?: string
  readonly timestamp?: string
  readonly partial?: true
}

/**
 * The cluster and the state that the flags name. Refuses before a dataDir is made.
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

/** @deprecated Use Metastore.retire(). */
export function retireRelative(options: MetastoreOptions, id: string): Promise<string[]> {
  return Metastore.retire(options, id)
}
