/** The options of a metastore that a broker opens itself. */
import { randomUUID } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { MetastoreOptions } from 'waymark'
import { dropMemoryObjectStore, SHARDS_IF_NEW } from 'waymark/internal'
import type { Ends } from './ending.ts'

/**
 * Each shard uploads objects of its own, so new data has few unless the options ask for more: one,
 * or one for each broker of the smallest cluster that outlasts a failure.
 */
export function withDefaultShards<T extends MetastoreOptions>(options: T): T {
  return { ...options, [SHARDS_IF_NEW]: options.cluster === undefined ? 1 : 3 }
}

/** A directory that is removed with `ends`. */
export async function temporaryDirectory(ends: Ends): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'broker-'))
  ends.add(() => rm(directory, { recursive: true, force: true }))
  return directory
}

/**
 * A bucket in memory that is dropped with `ends`. Nobody restores from it, so nothing is shipped.
 * @param intervalMs deleted records leave the memory within three times as long
 */
export function bucketInMemory(ends: Ends, intervalMs: number): Omit<MetastoreOptions, 'dataDir'> {
  const bucket = randomUUID()
  ends.add(() => dropMemoryObjectStore(bucket))
  return {
    objectStore: `memory:${bucket}`,
    durability: 'os',
    tailIntervalMs: null,
    flushIntervalMs: intervalMs,
    garbageIntervalMs: intervalMs,
    garbageDelayMs: intervalMs,
  }
}
