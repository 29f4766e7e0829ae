/**
 * Compares a dump with its cluster in the bucket, for the origins of a split. A broker continues
 * its offsets without a gap only in shards that have all that their parent has acknowledged.
 */
import type { ShardSource } from '../../../codec/bucket/origin-file.ts'
import { unlessCorrupt } from '../../../codec/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { clusterIdsIn } from '../../bootstrap/read-cluster.ts'
import { finalSequences } from '../../bootstrap/shutdown-notes.ts'
import type { IoRunner } from '../../threads/io-pool.ts'
import { newestSequenceOf, readState } from './dump.ts'
import type { DumpHeader } from './dump-format.ts'

/** The source of the children of each dumped shard. Warns unless the dump is the newest state. */
export async function sourcesOfSplit(
  io: IoRunner,
  { clusterId, shards }: DumpHeader,
  logger: Logger,
): Promise<ShardSource[]> {
  const source = { clusterId, isLatest: false, shardCount: shards.length }
  const isInBucket = (await clusterIdsIn(io)).includes(clusterId)
  const state = isInBucket && (await unlessCorrupt(readState(io, { clusterId, at: 'latest' })))
  if (!state || String(state.cluster.shards) !== String(shards.map(({ id }) => id))) {
    const text =
      `the bucket has no readable cluster ${clusterId}, which the dump is of. A split copies no ` +
      'objects, and a broker will continue its offsets after a gap'
    logger.warn({ clusterId }, text)
    return shards.map(() => source)
  }
  const finals = await finalSequences(io, state.cluster)
  const sources = shards.map(({ sequence }, shard) => {
    const isLatest = sequence >= newestSequenceOf(state.shards[shard])
    return { ...source, isLatest, isComplete: isLatest && sequence >= finals[shard] }
  })
  if (sources.some(({ isLatest }) => !isLatest)) {
    const text =
      `cluster ${clusterId} has writes that the dump lacks. Unless this is a rehearsal, stop ` +
      'all its nodes, and dump and split it again'
    logger.warn({ clusterId }, text)
  }
  return sources
}
