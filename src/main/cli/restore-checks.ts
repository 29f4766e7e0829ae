/** What `waymark restore` and `waymark-broker restore` check before they make a dataDir. */
import type { RestorePoint } from '../../api.ts'
import type { ClusterFile } from '../../codec/bucket/cluster-file.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { isFormat1Error } from '../../codec/files/format-1.ts'
import { readOrigin } from '../../shared/bucket/bucket-reads.ts'
import { clock } from '../../shared/clock.ts'
import { relativesIn } from '../api/lineage.ts'
import { timeText } from '../base/units.ts'
import { DataDir } from '../bootstrap/data-dir.ts'
import { findForks } from '../bootstrap/forks.ts'
import { countOf, findLaterWrites } from '../bootstrap/later-writes.ts'
import { clusterIdsIn, readCluster } from '../bootstrap/read-cluster.ts'
import { adviceOnTakenId } from '../bootstrap/restore-cluster.ts'
import type { CheckedOptions } from '../options/options.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'

/** A time that was read from another machine's clock may be so far ahead. */
const SKEW_MS = 60_000

export interface RestorePlan {
  readonly options: Pick<CheckedOptions, 'clusterId' | 'cluster' | 'dataDir'>
  readonly at: RestorePoint
  /** The config's name for `clusterId`. */
  readonly idField: string
  readonly warn: (message: string) => void
}

/** @throws INVALID_REQUEST if the bucket has the new cluster, unless its restore broke off here */
export async function expectNewId(io: IoRunner, { options, idField }: RestorePlan): Promise<void> {
  const { clusterId, dataDir, cluster } = options
  const isTaken = (await clusterIdsIn(io)).some(id => id === clusterId)
  if (!isTaken || (await DataDir.isBeingCreated(dataDir))) return
  const advice = adviceOnTakenId(cluster !== undefined, idField)
  throw invalidRequest(`the bucket already has cluster ${clusterId}. ${advice}`)
}

/** Warns where the restore will probably not give what the operator expects. */
export async function warnOfSlips(
  io: IoRunner,
  source: ClusterFile,
  plan: RestorePlan,
): Promise<void> {
  const { at, options, warn } = plan
  if (at !== 'latest' && 'timestamp' in at && at.timestamp > clock.wallMs() + SKEW_MS) {
    warn(
      '--timestamp is in the future, so this restores the newest state, and undoes nothing. The ' +
        `time is now ${timeText(clock.wallMs())}. For an earlier state, check the time zone, and ` +
        'restore again with another dataDir and clusterId',
    )
  }
  for (const id of await relativesIn(io, source)) {
    if (id === options.clusterId) continue
    // No other cluster may stop a restore.
    await warnOfRelative(io, source, id, plan).catch((error: Error) => {
      if (isFormat1Error(error)) return
      warn(`could not check whether the related cluster ${id} has newer writes: ${error.message}`)
    })
  }
}

async function warnOfRelative(
  io: IoRunner,
  source: ClusterFile,
  id: string,
  { at, options, idField, warn }: RestorePlan,
): Promise<void> {
  const copy = await readCluster(io, id, 'cluster')
  if (copy.createdAt < source.createdAt) return
  const { ancestors } = await readOrigin(bucketOf(io), copy.shards[0])
  const founder = otherMemberIn(copy, options)
  if (founder !== undefined && ancestors.at(0)?.shard === source.shards[0]) {
    warn(
      `node ${founder} has already restored cluster ${source.clusterId} as cluster ${id}. ` +
        'A restore runs on one node only: this one makes a separate cluster, which uses the same ' +
        `offsets. To join the first, empty this dataDir, set "${idField}: ${id}", and start it`,
    )
  }
  if (at !== 'latest') return
  const later = await findLaterWrites(io, copy, await findForks(io, source, copy))
  if (!later.shards.some(({ hasClientWrites }) => hasClientWrites)) return
  warn(
    `the newer cluster ${id} has writes that cluster ${source.clusterId} lacks ` +
      `(${countOf(later)}). Unless it is a rehearsal, restore with "--from ${id}", and another ` +
      'dataDir and clusterId',
  )
}

/** Without a clusterId, the configs of a cluster cannot tell that one of them has been restored. */
function otherMemberIn(
  { founders = [] }: ClusterFile,
  { clusterId, cluster }: RestorePlan['options'],
): number | undefined {
  if (clusterId !== undefined || cluster === undefined) return undefined
  const others = cluster.members.map(({ nodeId }) => nodeId).filter(id => id !== cluster.nodeId)
  return founders.find(id => others.includes(id))
}
