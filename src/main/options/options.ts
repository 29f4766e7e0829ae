/**
 * MetastoreOptions, and the table by which Metastore, ReadReplica, waymark/level and `waymark
 * serve` check them: the default and the range of each.
 */

import { availableParallelism } from 'node:os'
import { CLUSTER_SHARDS_MAX } from '../../codec/bucket/cluster-file.ts'
import { invalidRequest } from '../../codec/errors.ts'
import { isUuid } from '../../codec/uuid.ts'
import { UNNAMED } from '../../codec/versions.ts'
import type { AzureOptions, GcsOptions } from '../../shared/bucket/cloud-options.ts'
import type { ObjectStore } from '../../shared/bucket/object-store.ts'
import type { S3Options } from '../../shared/bucket/s3-options.ts'
import type { StoreLocation } from '../../shared/bucket/stores/store-location.ts'
import { MEMTABLE_BYTES_MIN } from '../../shared/memtable/memtable.ts'
import { checkBoolean, checkNumber } from '../base/checks.ts'
import { type Logger, SILENT } from '../base/logger.ts'
import { show } from '../base/show.ts'
import { type OldOptions, presentOptions } from '../compat/old-names.ts'
import {
  type CheckedCluster,
  CLUSTER_FORM,
  type ClusterOptions,
  checkClusterToOpen,
} from './cluster-options.ts'
import { dataDirectory } from './directories.ts'
import {
  type Check,
  duration,
  type Form,
  formOf,
  integer,
  object,
  oneOf,
  optional,
  orNull,
  readFields,
  size,
  text,
  withDefault,
  written,
} from './fields.ts'
import { type ReadOrder, readOrderOf } from './read-order.ts'
import { warnOfExpiry } from './s3-credentials.ts'
import { CLOUD_OPTIONS, type CloudOptions, storeLocation } from './store-options.ts'

export interface MetastoreOptions extends OldOptions {
  // ---------------------------------------------------------------- behaviour
  /** Directory of the Raft log and of cached tables; created when absent. One process opens it. */
  dataDir: string
  /**
   * 'file:./bucket', 's3://bucket/prefix', 'gs://bucket/prefix', 'azblob://container/prefix',
   * 'memory:name', or an ObjectStore of your own.
   */
  objectStore: string | ObjectStore
  /** How to reach 's3://'. Fields that are absent come from the AWS SDK: environment, profiles. */
  s3?: S3Options
  /** How to reach 'gs://', which needs the package google-auth-library. */
  gcs?: GcsOptions
  /** How to reach 'azblob://', which needs the package @azure/storage-blob. */
  azure?: AzureOptions
  /** Shards, 1 to 1024; fixed when the cluster is created. Default 8. */
  shards?: number
  /**
   * The shards of a new cluster when `shards` is absent. Unlike `shards`, it also opens a cluster
   * with another number: use it for the default of your own program. Default 8.
   */
  shardsIfNew?: number
  /** 'fsync' (default): acknowledged = on disk. 'os': handed to the operating system. */
  durability?: 'fsync' | 'os'
  /** UUID. By default open() makes one for a new cluster, and finds that of an old one. */
  clusterId?: string
  /** For example pino's. By default nothing is logged. */
  logger?: Logger
  /** The members of a cluster of several nodes. Absent: a cluster of this node alone. */
  cluster?: ClusterOptions
  /**
   * Opens a copy of a dataDir that was made while the store was open. Only when the original is
   * gone for good: what it acknowledged after the copy was made is lost. Default false.
   */
  takeOver?: boolean
  /** Milliseconds that open() waits for a bucket that does not answer. Default 30 000. */
  openTimeoutMs?: number
  /**
   * What a write does when its shard has no room: 'fail' (default) with OVERLOADED at once, or
   * 'wait' for its turn. Each write can choose by its own option `overload`.
   */
  overload?: 'fail' | 'wait'
  /**
   * What a write holds up while it waits for the bucket. 'shard' (default): all later calls to its
   * shard, so they take effect in their order. 'partition': only those that depend on it; a crash,
   * snapshot, watch or replica may then have a later write without it. In a cluster a node's calls
   * pass each other only if both that node and the shard's leader say 'partition'.
   */
  writeOrder?: 'shard' | 'partition'
  /**
   * Which earlier writes a read waits for. 'shard': all writes to its shard, so its response also
   * means that they have ended. 'partition': only those that could change its result. Reads see the
   * same writes either way. With 'shard', lookups by offset or key still pass unrelated writes,
   * unless `readPath` is 'worker'. Default: the value of `writeOrder`, but a read of a log then
   * also waits for writes to its partition's records. Give all members of a cluster the same.
   */
  readOrder?: 'shard' | 'partition'
  /**
   * Keeps the cluster from raising its data format above this one, so that a downgrade stays
   * possible: 3 for releases 0.4.0 to 0.6.0, and 2 for 0.3.0. One member or read replica with the
   * option is enough. It cannot lower the format. Default: no limit.
   */
  dataFormatMax?: number
  // ---------------------------------------------------------------- performance
  /** Worker threads for shards. Default: one per core but one, at most `shards`. */
  workers?: number
  /** Threads that read and write the bucket, 1 to 64. Default 1 to 2. */
  ioThreads?: { min?: number; max?: number }
  /** Whether a slow request to the bucket is sent again, for at most a tenth more. Default true. */
  repeatSlowRequests?: boolean
  /** Milliseconds between flushes: the recovery point without the tail. Default 600 000. */
  flushIntervalMs?: number
  /**
   * Milliseconds between puts of committed writes that are not flushed yet: how much a lost disk
   * costs. Each shard that was written to costs a put per interval. Default 5 000; null: never, not
   * even by close(), and a lost disk costs up to flushIntervalMs.
   */
  tailIntervalMs?: number | null
  /**
   * Milliseconds for which close() may wait for the bucket, to ship the last writes and to finish
   * overdue background work. Default 5 000; 0: close() uploads nothing.
   */
  uploadOnCloseMs?: number
  /** Size at which a shard's memtable is flushed, 64 KiB to 1 GiB. Default 32 MiB. */
  memtableBytesMax?: number
  /** Size of the log at which flushes begin; it grows on until they have ended. Default 1 GiB. */
  logBytesMax?: number
  /** Bytes of tables in the local cache, which is in dataDir. Default 4 GiB. */
  cacheBytesMax?: number
  /** Bytes of decompressed blocks of tables in memory, for all shards together. Default 64 MiB. */
  blockCacheBytesMax?: number
  /** Bytes of the indexes and filters of tables in memory. Default 256 MiB. */
  tableMemoryBytesMax?: number
  /** How tables are compressed. Default 'lz4'. */
  compression?: 'lz4' | 'none'
  /**
   * Milliseconds between the moment when nothing refers to an object of the bucket any more and its
   * deletion, so that reads under way can finish. Default 3 600 000.
   */
  garbageDelayMs?: number
  /** Milliseconds between collections of garbage; null: only on request. Default 600 000. */
  garbageIntervalMs?: number | null
  /** Milliseconds in which a preregistered object must be committed. Default 3 600 000. */
  preregistrationTtlMs?: number
  /**
   * Milliseconds for which append() remembers a producer in a partition after its last accepted
   * batch. The node that is called decides, so give all members the same. Default 86 400 000.
   */
  producerTtlMs?: number
  /**
   * Thread for reads that need memory only. 'auto' (default): the calling thread, unless a write
   * under way could change the answer; 'worker': always the worker, so the event loop stays free.
   * 'caller': as 'auto', but the calling thread also reads the local files of tables itself. That
   * takes the least CPU time, and holds up the event loop whenever the page cache lacks a block.
   */
  readPath?: 'auto' | 'worker' | 'caller'
}

type PresentOptions = Omit<MetastoreOptions, keyof OldOptions>
type Replaced =
  | 'objectStore'
  | keyof CloudOptions
  | 'shards'
  | 'shardsIfNew'
  | 'clusterId'
  | 'cluster'
  | 'ioThreads'
  | 'readOrder'
  | 'dataFormatMax'

export interface CheckedOptions extends Omit<Required<PresentOptions>, Replaced> {
  objectStore: StoreLocation
  /** Undefined: the number that the cluster has, or shardsIfNew for a new one. */
  shards: number | undefined
  /** Undefined: SHARDS_DEFAULT. */
  shardsIfNew?: number
  clusterId: string | undefined
  /** Undefined: a cluster of one. */
  cluster: CheckedCluster | undefined
  ioThreads: { min: number; max: number }
  readOrder: ReadOrder
  dataFormatMax?: number
}

export const SHARDS_DEFAULT = 8
/** @deprecated A key among the options; use the option `shardsIfNew`. */
export const SHARDS_IF_NEW: unique symbol = Symbol('shards if new')

const MIB = 1024 * 1024
const INTERVAL_MS = duration(1)
const DELAY_MS = duration(0, Number.MAX_SAFE_INTEGER)
const IO_THREADS = object({ min: optional(integer(1, 64)), max: optional(integer(1, 64)) })

const OPTIONS = {
  dataDir: written('dataDir', text('a path')),
  objectStore: written('objectStore', store => store as string | ObjectStore),
  ...CLOUD_OPTIONS,
  shards: optional(integer(1, CLUSTER_SHARDS_MAX)),
  shardsIfNew: optional(integer(1, CLUSTER_SHARDS_MAX)),
  durability: withDefault('fsync' as const, written('text', oneOf(['fsync', 'os']))),
  clusterId: optional(written('text', checkClusterId)),
  logger: withDefault(SILENT, checkLogger),
  cluster: optional(written(CLUSTER_FORM, checkClusterToOpen)),
  takeOver: withDefault(false, checkBoolean),
  openTimeoutMs: withDefault(30_000, INTERVAL_MS),
  overload: withDefault('fail' as const, oneOf(['fail', 'wait'])),
  writeOrder: withDefault('shard' as const, oneOf(['shard', 'partition'])),
  readOrder: optional(oneOf(['shard', 'partition'] as const)),
  dataFormatMax: optional(integer(UNNAMED.dataFormat)),
  workers: withDefault(Math.max(1, availableParallelism() - 1), integer(1, CLUSTER_SHARDS_MAX)),
  ioThreads: withDefault({ min: 1, max: 2 }, written(IO_THREADS.form, checkIoThreads)),
  repeatSlowRequests: withDefault(true, checkBoolean),
  flushIntervalMs: withDefault(600_000, INTERVAL_MS),
  tailIntervalMs: withDefault(5_000, orNull(INTERVAL_MS)),
  uploadOnCloseMs: withDefault(5_000, duration(0)),
  memtableBytesMax: withDefault(32 * MIB, size(MEMTABLE_BYTES_MIN, 1024 * MIB)),
  logBytesMax: withDefault(1024 * MIB, size(0)),
  cacheBytesMax: withDefault(4096 * MIB, size(0)),
  // A process cannot map more than this.
  blockCacheBytesMax: withDefault(64 * MIB, size(0, 2 ** 36)),
  tableMemoryBytesMax: withDefault(256 * MIB, size(0)),
  compression: withDefault('lz4' as const, written('text', oneOf(['lz4', 'none']))),
  garbageDelayMs: withDefault(3_600_000, DELAY_MS),
  garbageIntervalMs: withDefault(600_000, orNull(INTERVAL_MS)),
  preregistrationTtlMs: withDefault(3_600_000, DELAY_MS),
  producerTtlMs: withDefault(86_400_000, duration(1, Number.MAX_SAFE_INTEGER)),
  readPath: withDefault('auto' as const, oneOf(['auto', 'worker', 'caller'])),
} satisfies Record<keyof PresentOptions, Check<unknown>>

/** `partitions` is the old name of `shards`. */
export const STORE_FORM: Form = formOf({ ...OPTIONS, partitions: OPTIONS.shards })

export function isMetastoreOption(name: string): boolean {
  return Object.hasOwn(OPTIONS, name)
}

/** @throws INVALID_REQUEST naming the option and, unless it may be a secret, its value */
export function checkOptions(options: MetastoreOptions): CheckedOptions {
  const read = readFields(presentOptions(options), 'options', OPTIONS)
  const { objectStore, s3, gcs, azure, shardsIfNew: ifNew, dataFormatMax, ...checked } = read
  const warn = (message: string): void => checked.logger.warn({}, message)
  warnOfExpiry(options.s3?.credentials, warn)
  const dataDir = dataDirectory(checked.dataDir, warn)
  const shardsIfNew = ifNew ?? (options as { [SHARDS_IF_NEW]?: number })[SHARDS_IF_NEW]
  return {
    ...checked,
    ...(shardsIfNew !== undefined && { shardsIfNew }),
    ...(dataFormatMax !== undefined && { dataFormatMax }),
    readOrder: readOrderOf(checked),
    dataDir,
    objectStore: storeLocation(objectStore, read, warn, dataDir),
  }
}

function checkClusterId(id: unknown, name: string): string {
  if (isUuid(id)) return id
  throw invalidRequest(`${name} must be a lower-case UUID, not ${show(id)}`)
}

export function checkLogger(value: unknown, name: string): Logger {
  const logger = value as Logger | null
  for (const level of ['debug', 'info', 'warn', 'error'] as const) {
    if (typeof logger?.[level] === 'function') continue
    throw invalidRequest(`${name} has no method ${level}`)
  }
  return value as Logger
}

function checkIoThreads(value: unknown, name: string): CheckedOptions['ioThreads'] {
  const { min = 1, max = Math.max(2, min) } = IO_THREADS(value, name)
  return { min, max: checkNumber(max, `${name}.max`, 64, min) }
}
