/** Turns the flags of `waymark-broker restore` into the `from` of Metastore.restore(). */
import { conflict, invalidRequest } from '../../codec/errors.ts'
import { Metastore } from '../api/metastore.ts'
import { DataDir } from '../bootstrap/data-dir.ts'
import { readCluster } from '../bootstrap/read-cluster.ts'
import type { RestoreFrom } from '../bootstrap/restore-request.ts'
import { checkOptions, type MetastoreOptions } from '../options/options.ts'
import { parseTime } from './arguments.ts'
import { withBucket } from './connect.ts'
import { chooseSource, pointOf } from './offline-commands.ts'
import { expectNewId, warnOfSlips } from './restore-checks.ts'

export { plural } from '../base/units.ts'
export { warnOfMissingObjects } from './offline/missing-objects.ts'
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
  warn: (message: string) => void = () => {},
): Promise<RestoreFrom> {
  const at = pointOf({
    ...(checkpoint !== undefined && { checkpoint }),
    ...(timestamp !== undefined && { timestamp: timeOf(timestamp) }),
  })
  if (await DataDir.isCreated(options.dataDir)) {
    throw conflict(`dataDir ${options.dataDir} already has a cluster; restore into an empty one`)
  }
  const plan = { options: checkOptions(options), at, idField: 'metastore.clusterId', warn }
  const clusterId = await withBucket(options, async io => {
    await expectNewId(io, plan)
    const id = await chooseSource(io, from, plan)
    await warnOfSlips(io, await readCluster(io, id, '--from'), plan)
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
