/**
 * Compares a dump with its cluster in the bucket, for the warnings of a load and the origins of a
 * split. A broker continues its offsets without a gap only in shards that have all that their
 * parent has acknowledged.
 */
import { clusterKey } from '../../../codec/bucket/bucket-layout.ts'
import { CLUSTER_OBJECT } from '../../../codec/bucket/bucket-objects.ts'
import type { ShardSource } from '../../../codec/bucket/origin-file.ts'
import { unlessCorrupt } from '../../../codec/errors.ts'
import { readObject } from '../../../shared/bucket/bucket-reads.ts'
import type { Logger } from '../../base/logger.ts'
import type { Fork } from '../../bootstrap/forks.ts'
import {
  countOf,
  doubtOf,
  findLaterWrites,
  howToRepeat,
  type LaterWrites,
  lossOf,
} from '../../bootstrap/later-writes.ts'
import type { RestoredGroup } from '../../bootstrap/new-log.ts'
import { dumpedSequenceOf, readOrigins } from '../../bootstrap/origins.ts'
import { ShardRows } from '../../bootstrap/shard-rows.ts'
import { bucketOf, type IoRunner } from '../../threads/io-pool.ts'
import type { DumpHeader } from './dump-format.ts'

export interface SplitSource {
  /** The source of the children of each dumped shard. */
  readonly sources: readonly ShardSource[]
  /** Names the writes that the split may lose, and the operator's next step. */
  readonly warning: string | undefined
}

export async function sourceOfSplit(
  io: IoRunner,
  header: DumpHeader,
  newId: string,
): Promise<SplitSource> {
  const { clusterId, shards } = header
  const source = { clusterId, isLatest: false, shardCount: shards.length }
  const dumped = shards.map(({ sequence }) => sequence)
  const later = await unlessCorrupt(writesSinceDump(io, header, dumped))
  if (later === null) {
    const text =
      `the bucket has no readable cluster ${clusterId}, which the dump is of. A split copies no ` +
      'objects, and a broker will continue its offsets after a gap'
    return { sources: shards.map(() => source), warning: text }
  }
  const sources = later.shards.map(({ shipped, unshipped }) => {
    const isLatest = shipped === 0
    return { ...source, isLatest, isComplete: isLatest && unshipped === 0 }
  })
  const isOutdated = later.shards.some(({ shipped, unshipped = 0 }) => shipped + unshipped > 0)
  const risks = [
    isOutdated && `cluster ${clusterId} has writes that the dump lacks (${countOf(later)})`,
    doubtOf(later),
    (await isUnusedSplitOfCrash(io, header)) &&
      `cluster ${clusterId} was split from a cluster that had not shut down gracefully, and has ` +
        "not run since. Only its start recovers a broker's last records, which this split loses",
  ].filter(Boolean)
  const text = `${risks.join('; ')}. Unless this is a rehearsal, ${howToRepeat(newId)}`
  return { sources, warning: risks.length > 0 ? text : undefined }
}

/** For a load without a split, whose source may be in another bucket, or go on running. */
export async function warnOfLaterWrites(
  io: IoRunner,
  header: DumpHeader,
  loaded: readonly RestoredGroup[],
  logger: Logger,
): Promise<void> {
  const forks = header.shards.map(({ sequence }, i): Fork => {
    const readKeepers = async () => [new ShardRows(io, loaded[i].manifest?.tables ?? [])]
    return { sequence, relation: 'load', readKeepers }
  })
  const later = await unlessCorrupt(writesSinceDump(io, header, forks))
  const loss = later && lossOf(later, 'the dump')
  if (!loss) return
  const advice =
    'If the new cluster is to replace it, stop its clients and then its nodes gracefully, and ' +
    'load a new dump with another dataDir and clusterId'
  logger.warn({ clusterId: header.clusterId }, `${loss}. ${advice}`)
}

/** Null if the bucket lacks the dumped cluster. */
async function writesSinceDump(
  io: IoRunner,
  header: DumpHeader,
  forks: readonly (Fork | number)[],
): Promise<LaterWrites | null> {
  const cluster = await readObject(bucketOf(io), CLUSTER_OBJECT, clusterKey(header.clusterId))
  const ids = header.shards.map(({ id }) => id)
  if (cluster === null || String(cluster.shards) !== String(ids)) return null
  return await findLaterWrites(io, cluster, forks)
}

/** Whether the dumped cluster is a split that may lack commits, and has written nothing itself. */
async function isUnusedSplitOfCrash(io: IoRunner, { shards }: DumpHeader): Promise<boolean> {
  const origins = await readOrigins(
    io,
    shards.map(({ id }) => id),
  )
  if (!origins.some(({ source }) => source?.isComplete === false)) return false
  for (const [i, origin] of origins.entries()) {
    const loaded = await dumpedSequenceOf(io, origin)
    if (loaded === undefined || shards[i].sequence > Math.max(1, loaded)) return false
  }
  return true
}
