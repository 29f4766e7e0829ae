/** The options of a read replica, checked and completed once, at open(). */
import { checkFields, checkNumber, checkUuid } from '../base/checks.ts'
import { type CheckedOptions, checkOptions, type MetastoreOptions } from '../options/options.ts'

/** Options that mean the same as in Metastore.open(). */
const SHARED_OPTIONS = [
  'dataDir',
  'objectStore',
  's3',
  'gcs',
  'azure',
  'logger',
  'openTimeoutMs',
  'workers',
  'ioThreads',
  'repeatSlowRequests',
  'memtableBytesMax',
  'cacheBytesMax',
  'blockCacheBytesMax',
  'tableMemoryBytesMax',
  'readPath',
] as const
const OWN_OPTIONS = ['clusterId', 'refreshIntervalMs', 'leaseMs']
const LEASE_MS_MIN = 100
const TIMER_MS_MAX = 2 ** 31 - 1

/**
 * `dataDir` is a directory of the replica's own, for tables that reads have fetched.
 * `memtableBytesMax` should not be less than the cluster's.
 */
export interface ReadReplicaOptions
  extends Pick<MetastoreOptions, keyof MetastoreOptions & (typeof SHARED_OPTIONS)[number]> {
  /** UUID of the cluster to read. */
  clusterId: string
  /** Milliseconds between refreshes, at least 1. Default 5000. */
  refreshIntervalMs?: number
  /**
   * For how many milliseconds collection keeps the tables of a replica that has died, at least 100.
   * Default 60 000.
   */
  leaseMs?: number
}

export interface CheckedReplicaOptions {
  readonly clusterId: string
  readonly refreshIntervalMs: number
  readonly leaseMs: number
  readonly shared: CheckedOptions
}

/** @throws INVALID_REQUEST naming the option and its value */
export function checkReplicaOptions(options: ReadReplicaOptions): CheckedReplicaOptions {
  checkFields(options, 'options', new Set([...SHARED_OPTIONS, ...OWN_OPTIONS]))
  const { clusterId, refreshIntervalMs = 5_000, leaseMs = 60_000, ...shared } = options
  checkUuid(clusterId, 'clusterId')
  return {
    clusterId,
    refreshIntervalMs: checkNumber(refreshIntervalMs, 'refreshIntervalMs', TIMER_MS_MAX, 1),
    leaseMs: checkNumber(leaseMs, 'leaseMs', TIMER_MS_MAX, LEASE_MS_MIN),
    shared: checkOptions(shared),
  }
}
