/** The checks of a loaded or split cluster at each start, and of any relative's retirement. */
import {
  checkpointKey,
  checkpointNameOf,
  checkpointPrefix,
  clusterKey,
  leasePrefix,
} from '../../codec/bucket/bucket-layout.ts'
import {
  CHECKPOINT_OBJECT,
  CLUSTER_OBJECT,
  LEASE_OBJECT,
} from '../../codec/bucket/bucket-objects.ts'
import type { ClusterFile } from '../../codec/bucket/cluster-file.ts'
import type { OriginFile } from '../../codec/bucket/origin-file.ts'
import { conflict, type MetastoreError, unlessCorrupt } from '../../codec/errors.ts'
import { readObject, readOrigin } from '../../shared/bucket/bucket-reads.ts'
import { isRetryable } from '../../shared/bucket/retry.ts'
import { clock } from '../../shared/clock.ts'
import { mapConcurrent } from '../../shared/map-concurrent.ts'
import type { Logger } from '../base/logger.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'
import { type Fork, findForks, type Relation } from './forks.ts'
import { hasOtherClusters, withHiddenRelatives } from './hidden-relatives.ts'
import { doubtOf, findLaterWrites, hasData, howToRepeat, lossOf } from './later-writes.ts'
import { objectRowsOf } from './listed-objects.ts'
import { putOrigins, readOrigins } from './origins.ts'
import { namesBelow } from './restore-source.ts'
import { doubtOfReturn } from './returned-source.ts'

const READS_AT_ONCE = 16
const WHOLE_COPIES: readonly Relation[] = ['restore', 'load', 'split']

/**
 * Must end before the node collects garbage. A cluster that no load has made pays one request.
 * @returns the shards whose source may have acknowledged writes since the split
 * @throws only errors that a later start may not meet
 */
export async function checkOrigins(
  io: IoRunner,
  cluster: ClusterFile,
  logger: Logger,
): Promise<number[]> {
  try {
    const first = await readOrigin(bucketOf(io), cluster.shards[0])
    const mayBeLoaded = first.ancestors.some(({ sequence }) => sequence === 0)
    if (mayBeLoaded && !first.isCompared && (await hasOtherClusters(io, cluster.clusterId))) {
      const origins = await readOrigins(io, cluster.shards)
      const rows = () => objectRowsOf(io, cluster.shards)
      const found = await withHiddenRelatives(io, origins, rows, logger)
      if (found !== origins) await putOrigins(io, found)
    }
    return await outdatedShards(io, cluster, first, logger)
  } catch (err) {
    if (isRetryable(err) || (err as MetastoreError).code === 'CLOSED') throw err
    logger.warn({ err }, 'could not compare this cluster with the others in its bucket')
    return []
  }
}

async function outdatedShards(
  io: IoRunner,
  own: ClusterFile,
  { source: named }: OriginFile,
  logger: Logger,
): Promise<number[]> {
  if (named?.shardCount === undefined) return []
  const source = await readObject(bucketOf(io), CLUSTER_OBJECT, clusterKey(named.clusterId))
  const forks = source && (await findForks(io, own, source))
  // To infer a fork takes a scan of both clusters, which is too much for each start.
  if (!source || !forks?.every(isKnownSplit)) return []
  const later = await findLaterWrites(io, source, forks)
  if (!later.wasOpened) return []
  const hasRun = named.isComplete || later.shards.some(({ shipped }) => shipped > 0)
  const outdated = [...own.shards.keys()].filter(shard => {
    const parent = later.shards[shard % later.shards.length]
    return hasData(parent) || (hasRun && parent.unshipped === undefined)
  })
  if (outdated.length > 0) {
    const risk = lossOf(later, `its split ${own.clusterId}`) ?? doubtOf(later)
    const advice = `Unless this is a rehearsal, stop this cluster, ${howToRepeat(own.clusterId)}`
    logger.warn({ sourceId: later.clusterId }, `${risk}. ${advice}`)
  }
  return outdated
}

function isKnownSplit({ relation, sequence }: Fork): boolean {
  return relation === 'split' && sequence !== undefined
}

export interface RetirementMode {
  readonly isForced: boolean
  /** An operator can answer a refusal. A program may not expect one, except for a split. */
  readonly isStrict?: boolean
  /** Nothing will be retired, so the warnings do not say how to undo that. */
  readonly isDryRun?: boolean
}

/**
 * Names what `own` lacks of its relative `retiring`: clients' later writes, and checkpoints. Where
 * they may be given up on purpose, as after a rehearsal or a rollback, that is only a warning,
 * which leaves garbageDelayMs for a cancellation. So is a mere doubt.
 * @throws CONFLICT if `own` was meant to have all writes of `retiring`, unless `isForced`
 */
export async function checkRetirement(
  io: IoRunner,
  own: ClusterFile,
  retiring: ClusterFile,
  { isForced, isStrict, isDryRun, logger }: RetirementMode & { logger: Logger },
): Promise<void> {
  const { clusterId } = retiring
  const undo = `To undo the retirement, run "waymark retire ${clusterId} --cancel"`
  const warn = (text: string): void =>
    logger.warn({ clusterId }, isDryRun ? text : `${text}. ${undo} within garbageDelayMs`)
  const forks = (await unlessCorrupt(findForks(io, own, retiring))) ?? []
  const later = forks.length > 0 ? await unlessCorrupt(findLaterWrites(io, retiring, forks)) : null
  const isSplit = forks.some(({ relation }) => relation === 'split')
  if (later === null) warn(`corruption hides whether cluster ${clusterId} has later writes`)
  else {
    const loss = lossOf(later, `${isSplit ? 'its split' : 'cluster'} ${own.clusterId}`)
    const isRefused = later.shards.some((shard, i) => {
      if (forks.every(isKnownSplit)) return hasData(shard)
      return isStrict && shard.hasClientWrites && WHOLE_COPIES.includes(forks[i].relation)
    })
    if (isRefused && !isForced) {
      throw conflict(
        `${loss}, and its retirement would delete them. To give them up, retire it with --force. ` +
          howToKeep(own.clusterId, clusterId, isSplit),
      )
    }
    let risk = loss ?? (isSplit ? doubtOf(later) : null)
    if (risk === null && forks.some(({ relation }) => WHOLE_COPIES.includes(relation))) {
      risk = await unlessCorrupt(doubtOfReturn(io, [retiring, own], later, forks))
    }
    if (risk) warn(risk)
  }
  const names = await checkpointsOf(io, clusterId, isSplit)
  if (names.length > 0) warn(`these checkpoints end with cluster ${clusterId}: ${names.join(', ')}`)
  if (await hasReplica(io, retiring)) {
    const advice = `Restart it with the clusterId ${own.clusterId}`
    warn(`a read replica still reads cluster ${clusterId}, and gets no new data. ${advice}`)
  }
}

/** A replica has a lease on every shard, and deletes them when it closes. */
async function hasReplica(io: IoRunner, { shards }: ClusterFile): Promise<boolean> {
  for (const key of await io.run({ type: 'keys', prefix: leasePrefix(shards[0]) })) {
    const lease = await unlessCorrupt(readObject(bucketOf(io), LEASE_OBJECT, key))
    if (lease && lease.expiresAt > clock.wallMs()) return true
  }
  return false
}

function howToKeep(ownId: string, retiringId: string, isSplit: boolean): string {
  const keep = `To keep them and give up ${isSplit ? 'the new cluster' : `cluster ${ownId}`}`
  if (isSplit) return `${keep}, ${howToRepeat(ownId)}`
  return (
    `${keep}, as after a rehearsal, run "waymark retire ${ownId}" with a config of cluster ` +
    `${retiringId}. If its nodes are gone, first run "waymark restore --from ${retiringId}" with ` +
    'new configs, and use one of these'
  )
}

/** The names of the permanent checkpoints, and of the others too if `withExpiring`. */
async function checkpointsOf(
  io: IoRunner,
  clusterId: string,
  withExpiring: boolean,
): Promise<string[]> {
  const names = await namesBelow(io, checkpointPrefix(clusterId), checkpointNameOf)
  if (withExpiring) return names
  const files = await mapConcurrent(names, READS_AT_ONCE, name =>
    unlessCorrupt(readObject(bucketOf(io), CHECKPOINT_OBJECT, checkpointKey(clusterId, name))),
  )
  return names.filter((_, i) => files[i]?.expiresAt === null)
}
