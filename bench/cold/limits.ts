/** The caches of a run, and the memory and local disk that a node may take with them. */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { isMissing } from '../../src/shared/bucket/stores/file-errors.ts'

export const MB = 1e6
const MIB = 1024 * 1024
/** The defaults of these options. */
const MEMTABLE_BYTES = 32 * MIB
const LOG_BYTES = 1024 * MIB
const TABLE_BYTES_MAX = 64 * MIB

export interface Caches {
  readonly cacheBytesMax: number
  readonly blockCacheBytesMax: number
  readonly tableMemoryBytesMax: number
}

/** @param share of the default caches */
export function cachesOf(share: number): Caches {
  return {
    cacheBytesMax: Math.round(share * 4096 * MIB),
    blockCacheBytesMax: Math.round(share * 64 * MIB),
    tableMemoryBytesMax: Math.round(share * 256 * MIB),
  }
}

/** The formula of docs/run/sizing.md, for a process with one busy shard. */
export function residentBytesMax(caches: Caches, extents: number): number {
  const tableMemory = Math.min(0.7 * extents, caches.tableMemoryBytesMax)
  return 270 * MB + (2 + 3) * MEMTABLE_BYTES + caches.blockCacheBytesMax + tableMemory
}

/** The cache has room for one table that is being written. The log may take twice its size. */
export function diskBytesMax(caches: Caches): { cache: number; all: number } {
  const cache = caches.cacheBytesMax + TABLE_BYTES_MAX
  return { cache, all: cache + 2 * LOG_BYTES }
}

/** Bytes that the files below a folder take on the disk, where they may have holes. */
export function diskBytes(folder: string): number {
  try {
    return readdirSync(folder, { withFileTypes: true }).reduce((sum, entry) => {
      const path = join(folder, entry.name)
      if (entry.isDirectory()) return sum + diskBytes(path)
      return sum + 512 * (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0)
    }, 0)
  } catch (error) {
    // A running store removes folders.
    if (isMissing(error)) return 0
    throw error
  }
}

/** Samples the resident memory. The system's own peak includes that of the parent process. */
export class PeakMemory implements Disposable {
  #bytes = 0
  readonly #timer = setInterval(() => this.bytes(), 10).unref()

  bytes(): number {
    this.#bytes = Math.max(this.#bytes, process.memoryUsage.rss())
    return this.#bytes
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer)
  }
}
