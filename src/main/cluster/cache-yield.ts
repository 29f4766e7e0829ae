/**
 * Makes the cache give way to a log that has found the disk full, but only while the bucket
 * responds. During an outage the cache has the only readable copies of its tables, and the log
 * would just fill their space, because no flush can shorten it.
 */

export interface CacheYieldOptions {
  /** Rejects unless the bucket serves a read. */
  readonly checkBucket: () => Promise<void>
  /** Whether the node still runs, and its log still lacks space. */
  readonly isNeeded: () => boolean
  readonly yieldSpace: (sizeBytes: number) => void
}

/** A listener for DiskLog.onDiskFull(). It ignores calls during a check: the log repeats them. */
export function cacheYield(options: CacheYieldOptions): (sizeBytes: number) => void {
  let isChecking = false
  return async sizeBytes => {
    if (isChecking) return
    isChecking = true
    // The flushes log an outage.
    const [check] = await Promise.allSettled([options.checkBucket()])
    isChecking = false
    if (check.status === 'fulfilled' && options.isNeeded()) options.yieldSpace(sizeBytes)
  }
}
