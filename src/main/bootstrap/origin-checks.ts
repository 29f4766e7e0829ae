/** The checks of a loaded or split cluster at each start, and before it retires its source. */
import { checkpointNameOf, checkpointPrefix, clusterKey } from '../../codec/bucket/bucket-layout.ts'
import { CLUSTER_OBJECT } from '../../codec/bucket/bucket-objects.ts'
import type { ClusterFile } from '../../codec/bucket/cluster-file.ts'
import { lineageOf, type OriginFile } from '../../codec/bucket/origin-file.ts'
import { conflict, type MetastoreError, unlessCorrupt } from '../../codec/errors.ts'
import { readObject, readOrigin } from '../../shared/bucket/bucket-reads.ts'
import { isRetryable } from '../../shared/bucket/retry.ts'
import { mapConcurrent } from '../../shared/map-concurrent.ts'
import type { Logger } from '../base/logger.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'
import { hasOtherClusters, withHiddenRelatives } from './hidden-relatives.ts'
import { countOf, doubtOf, findLaterWrites, howToRepeat, type LaterWrites } from './later-writes.ts'
import { objectRowsOf } from './listed-objects.ts'
import { dumpedSequenceOf, putOrigins, readOrigins } from './origins.ts'
import { namesBelow } from './restore-source.ts'

const SHARDS_AT_ONCE = 16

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
  const later = source && (await writesSinceSplit(io, own, source))
  if (!later?.wasOpened) return []
  const hasRun = named.isComplete || later.shards.some(({ shipped }) => shipped > 0)
  const outdated = [...own.shards.keys()].filter(shard => {
    const { hasData, unshipped } = later.shards[shard % later.shards.length]
    return hasData || (hasRun && unshipped === undefined)
  })
  if (outdated.length > 0) {
    const advice = `Unless this is a rehearsal, stop this cluster, ${howToRepeat(own.clusterId)}`
    logger.warn({ sourceId: later.clusterId }, `${lossOf(later, own) ?? doubtOf(later)}. ${advice}`)
  }
  return outdated
}

/**
 * If `own` comes from a split of `retiring`, says what the retirement will delete. A mere doubt is
 * only a warning, which leaves garbageDelayMs for a cancellation.
 * @throws CONFLICT if `retiring` has written data since the dump, unless `isForced`
 */
export async function checkRetirement(
  io: IoRunner,
  own: ClusterFile,
  retiring: ClusterFile,
  { isForced, logger }: { isForced: boolean; logger: Logger },
): Promise<void> {
  const { clusterId } = retiring
  const undo = `To undo the retirement, run "waymark retire ${clusterId} --cancel"`
  const warn = (text: string): void =>
    logger.warn({ clusterId }, `${text}. ${undo} within garbageDelayMs`)
  const later = await unlessCorrupt(writesSinceSplit(io, own, retiring))
  if (later === undefined) return
  if (later === null) return warn(`corruption hides whether cluster ${clusterId} has later writes`)
  const loss = lossOf(later, own)
  if (loss !== undefined && !isForced) {
    throw conflict(
      `${loss}, and its retirement would delete them. To give them up, retire it with --force. ` +
        `To keep them and give up the new cluster, ${howToRepeat(own.clusterId)}`,
    )
  }
  const risk = loss ?? doubtOf(later)
  if (risk !== undefined) warn(risk)
  else if (later.shards.some(({ isFlushed }) => isFlushed)) {
    warn(`cluster ${clusterId} may have deleted rows since its dump (${countOf(later)})`)
  }
  const names = await namesBelow(io, checkpointPrefix(clusterId), checkpointNameOf)
  if (names.length > 0) warn(`these checkpoints end with cluster ${clusterId}: ${names.join(', ')}`)
}

function lossOf(later: LaterWrites, own: ClusterFile): string | undefined {
  if (!later.shards.some(({ hasData }) => hasData)) return undefined
  const loss = `cluster ${later.clusterId} has writes that its split ${own.clusterId} lacks`
  return `${loss} (${countOf(later)})`
}

/** Undefined unless `own`, or a cluster that it descends from, is a split of `source`. */
async function writesSinceSplit(
  io: IoRunner,
  own: ClusterFile,
  source: ClusterFile,
): Promise<LaterWrites | undefined> {
  if (own.shards.length <= source.shards.length) return undefined
  const dumped = await mapConcurrent(source.shards, SHARDS_AT_ONCE, async (parent, number) => {
    const origin = await readOrigin(bucketOf(io), own.shards[number])
    const lineage = lineageOf(origin)
    const at = lineage.indexOf(parent)
    if (at < 1) return undefined
    const child = at === 1 ? origin : await readOrigin(bucketOf(io), lineage[at - 1])
    return child.ancestors.at(0)?.shard === parent ? await dumpedSequenceOf(io, child) : undefined
  })
  if (!dumped.every(sequence => sequence !== undefined)) return undefined
  return await findLaterWrites(io, source, dumped)
}
