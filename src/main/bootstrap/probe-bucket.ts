/** Decides which buckets have to prove that they work (shared/bucket/probe.ts), and as whom. */
import { createHash } from 'node:crypto'
import { hostname } from 'node:os'
import type { StoreLocation } from '../../shared/bucket/stores/store-location.ts'
import type { CheckedOptions } from '../options/options.ts'
import type { IoRunner } from '../threads/io-pool.ts'

/** In a directory and in memory, conditions and listings are Waymark's own code. */
export function needsProbe({ type }: StoreLocation): boolean {
  return type !== 'directory' && type !== 'memory'
}

/**
 * Before an empty dataDir gets a cluster.
 * @throws INVALID_REQUEST, details {missing}, when the bucket answers wrongly; else its own error
 */
export async function probeBucket(
  io: IoRunner,
  { objectStore, dataDir, clusterId, cluster }: CheckedOptions,
): Promise<void> {
  if (!needsProbe(objectStore)) return
  const place = JSON.stringify([hostname(), dataDir, clusterId, cluster?.nodeId])
  const owner = createHash('sha256').update(place).digest('hex').slice(0, 16)
  await io.run({ type: 'probe', owner })
}
