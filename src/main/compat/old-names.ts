/**
 * The names of version 0.1.0, which called a shard a partition or a domain. Programs that use them
 * keep working (docs/run/upgrade-older.md). The rest of the code knows only the present names: the
 * public calls translate their options and results by these functions.
 */
import type * as api from '../../api.ts'
import { invalidRequest } from '../../codec/errors.ts'

/** @deprecated Use ShardStatus. */
export interface PartitionStatus extends api.ShardStatus {
  partition: number
}

export interface MetastoreStatus extends api.MetastoreStatus {
  /** @deprecated Use `shards`. */
  partitions: PartitionStatus[]
}

/** @deprecated Use RestoredShard. */
export interface RestoredDomain extends api.RestoredShard {
  domain: number
  sourceDomain: string
}

export interface RestoreReport extends api.RestoreReport {
  /** @deprecated Use `shards`. */
  domains: RestoredDomain[]
}

export interface Checkpoint extends api.Checkpoint {
  /** @deprecated Use `shards`. */
  domains: { domain: number; sequence: number }[]
}

export interface OldOptions {
  /** @deprecated Use `shards`. */
  partitions?: number
}

export interface OldShardOption {
  /** @deprecated Use `shard`. */
  partition?: number
}

/**
 * Options that some call of 0.1.0 had, and that all others ignored: programs pass one object to
 * several calls. Later options are refused where they do not apply, because they are conditions.
 */
export const IGNORED_BY_OTHER_CALLS: ReadonlySet<string> = new Set([
  ...['consistency', 'minOffset', 'snapshot', 'requestId', 'ttlMs', 'dryRun', 'partition'],
])

/** Options of a Metastore that waymark/level takes and ignores. */
export const IGNORED_BY_LEVEL: ReadonlySet<string> = new Set(['dataDir', 'cluster', 'partitions'])

/** The options of open(), which also takes those of restore(). @throws INVALID_REQUEST */
export function presentOptions<T extends object>(options: T): T {
  if (typeof options !== 'object' || options === null) return options
  const present = renamed(options, 'partitions', 'shards')
  return 'from' in present ? { ...present, from: undefined } : present
}

/** The options of flush() and compact(). @throws INVALID_REQUEST */
export function presentShardOption<T extends object>(options: T): T {
  if (typeof options !== 'object' || options === null) return options
  return renamed(options, 'partition', 'shard')
}

/** `cluster.listen` may be one of `cluster.members`. */
export function presentListen(listen: unknown): unknown {
  const isMember = typeof listen === 'object' && listen !== null && 'nodeId' in listen
  return isMember ? { ...listen, nodeId: undefined } : listen
}

function renamed<T extends object>(options: T, old: string, present: string): T {
  const { [old]: oldValue, [present]: value = oldValue } = options as Record<string, unknown>
  if (oldValue === undefined) return options
  if (value !== oldValue) throw invalidRequest(`${old} is the old name of ${present}; give one`)
  return { ...options, [old]: undefined, [present]: value }
}

export function statusWithOldNames(status: api.MetastoreStatus): MetastoreStatus {
  const partitions = status.shards.map(shard => ({ ...shard, partition: shard.shard }))
  const { network } = status
  if (network === undefined) return { ...status, partitions }
  // No connection is counted as this any more.
  const incidents = { ...network.incidents, turnedAway: 0 }
  return { ...status, partitions, network: { ...network, incidents } }
}

export function reportWithOldNames(report: api.RestoreReport): RestoreReport {
  const domains = report.shards.map(one => ({ ...withDomain(one), sourceDomain: one.sourceShard }))
  return { ...report, domains }
}

export function checkpointWithOldNames(checkpoint: api.Checkpoint): Checkpoint {
  const domains = checkpoint.shards.map(({ shard, sequence }) => ({ domain: shard, sequence }))
  return { ...checkpoint, domains }
}

/** For the details of errors. */
export function withDomain<T extends { shard: number }>(details: T): T & { domain: number } {
  return { ...details, domain: details.shard }
}
