/** Reaches the bucket, and reads which clusters it has. */
import { CLUSTER_PREFIX, clusterIdOf, clusterKey } from '../../codec/bucket/bucket-layout.ts'
import { CLUSTER_OBJECT, type ObjectKind } from '../../codec/bucket/bucket-objects.ts'
import {
  type ClusterFile,
  type ClusterIdentity,
  decodeIdentity,
} from '../../codec/bucket/cluster-file.ts'
import { invalidRequest, MetastoreError } from '../../codec/errors.ts'
import { readObject } from '../../shared/bucket/bucket-reads.ts'
import { isRetryable, withRetry } from '../../shared/bucket/retry.ts'
import { storeName } from '../../shared/bucket/stores/store-location.ts'
import type { CheckedOptions } from '../options/options.ts'
import { bucketOf, type IoRunner } from '../threads/io-pool.ts'

/** The longest pause between two attempts to reach the bucket. */
const PAUSE_MS_MAX = 1000

/**
 * Resolves when the bucket answers: it may be mounted, or its service started, after open().
 * @param makesDirectory whether to create the bucket's directory: only for a new cluster
 * @throws UNAVAILABLE after openTimeoutMs; at once when waiting cannot help, for example without
 *   permission or on a full disk
 */
export async function reachBucket(
  io: IoRunner,
  { openTimeoutMs, objectStore, logger }: CheckedOptions,
  makesDirectory: boolean,
): Promise<void> {
  const store = storeName(objectStore)
  let hasFailed = false
  const attempt = async (): Promise<void> => {
    try {
      await io.run({ type: 'reach', makesDirectory })
    } catch (err) {
      if (!hasFailed && mayPass(err)) {
        logger.warn({ err, openTimeoutMs }, `open() waits for ${store}`)
      }
      hasFailed = true
      throw err
    }
  }
  try {
    const waiting = { deadlineMs: openTimeoutMs, maxDelayMs: PAUSE_MS_MAX, isRetryable: mayPass }
    await withRetry(waiting, attempt)
  } catch (error) {
    if (!mayPass(error)) throw error
    const { message } = error as Error
    const text = `${store} did not respond within openTimeoutMs (${openTimeoutMs} ms): ${message}`
    throw new MetastoreError('UNAVAILABLE', text, { cause: error })
  }
}

/** A directory that is missing may be mounted soon. */
function mayPass(error: unknown): boolean {
  const { details } = error as { details?: { code?: unknown } }
  return isRetryable(error) || details?.code === 'ENOENT'
}

export async function clusterIdsIn(io: IoRunner): Promise<string[]> {
  const keys = await io.run({ type: 'keys', prefix: CLUSTER_PREFIX })
  return keys.map(clusterIdOf).filter(id => id !== undefined)
}

/**
 * @param option the option that has the id, for the message
 * @throws INVALID_REQUEST when the bucket has no such cluster, details {clusterIds: those it has}
 */
export async function readCluster(
  io: IoRunner,
  clusterId: string,
  option: string,
): Promise<ClusterFile> {
  const found = await readObject(bucketOf(io), CLUSTER_OBJECT, clusterKey(clusterId))
  if (found !== null) return found
  const clusterIds = await clusterIdsIn(io)
  throw invalidRequest(
    `${option} ${clusterId} is not in the bucket; it has ${clusterIds.join(', ') || 'no cluster'}`,
    { clusterIds },
  )
}

/** Also reads a cluster of a newer format. @returns null if it was retired since it was listed */
export function readIdentity(io: IoRunner, clusterId: string): Promise<ClusterIdentity | null> {
  const kind: ObjectKind<ClusterIdentity> = {
    bytesMax: CLUSTER_OBJECT.bytesMax,
    decode: (bytes, file) => decodeIdentity(bytes, file, clusterId),
    keyOf: found => clusterKey(found.clusterId),
  }
  return readObject(bucketOf(io), kind, clusterKey(clusterId))
}
