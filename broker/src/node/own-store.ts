/** The directory and the bucket of a broker that is given no metastore. */
import { randomUUID } from 'node:crypto'
import { deleteMemoryBucket, type MetastoreOptions } from 'waymark'
import { makeThrowawayDirectory } from 'waymark/internal'
import type { Ends } from '../base/ending.ts'

/** A directory that is removed with `ends`, and never synced. */
export async function temporaryDirectory(ends: Ends): Promise<string> {
  const { path, remove } = await makeThrowawayDirectory('broker-')
  ends.add(remove)
  return path
}

/**
 * A bucket in memory that is dropped with `ends`. Nobody restores from it, so nothing is shipped.
 * @param intervalMs deleted records leave the memory within three times as long
 */
export function bucketInMemory(ends: Ends, intervalMs: number): Omit<MetastoreOptions, 'dataDir'> {
  const objectStore = `memory:${randomUUID()}`
  ends.add(() => deleteMemoryBucket(objectStore))
  return {
    objectStore,
    durability: 'os',
    tailIntervalMs: null,
    uploadOnCloseMs: 0,
    flushIntervalMs: intervalMs,
    garbageIntervalMs: intervalMs,
    garbageDelayMs: intervalMs,
  }
}
