/**
 * Files of the local cache: copies of tables in the bucket, whole or in part. They may be missing
 * or damaged at any time. So they are not synced, a failed write is no error, and a failed read
 * is a miss.
 */
import { randomUUID } from 'node:crypto'
import { constants, fstatSync, ftruncateSync, mkdirSync, openSync, writeSync } from 'node:fs'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { renameOverOpen } from '../../shared/system/disk.ts'
import { closeCached } from '../../shared/tables/close-cached.ts'

export type TableCache = Pick<CacheFiles, 'write' | 'writeRange'>

export class CacheFiles {
  readonly #directory: string

  constructor(directory: string) {
    this.#directory = directory
  }

  /** Writes a whole file. @returns whether it was done */
  async write(key: string, bytes: Uint8Array): Promise<boolean> {
    const path = join(this.#directory, key)
    const temporary = `${path}.${randomUUID()}.tmp`
    try {
      await mkdir(dirname(path), { recursive: true, mode: 0o700 })
      await writeFile(temporary, bytes, { mode: 0o600 })
      await renameOverOpen(temporary, path)
      return true
    } catch {
      await rm(temporary, { force: true }).catch(() => {})
      return false
    }
  }

  /**
   * Writes a part of a file of `sizeBytes` bytes. The other parts of a new file are holes, which
   * read as zeros: no stored block has only zeros.
   */
  async writeRange(
    key: string,
    sizeBytes: number,
    offset: number,
    bytes: Uint8Array,
  ): Promise<boolean> {
    // Synchronous: the page cache takes it at once, and the log's syncs need libuv's threads.
    const path = join(this.#directory, key)
    let file: number | undefined
    try {
      file = openForWriting(path)
      if (fstatSync(file).size !== sizeBytes) ftruncateSync(file, sizeBytes)
      for (let done = 0; done < bytes.length; ) {
        done += writeSync(file, bytes, done, bytes.length - done, offset + done)
      }
      return true
    } catch {
      return false
    } finally {
      if (file !== undefined) closeCached(file)
    }
  }
}

/** `cache`, but it writes no table or range above `bytesMax`, which would evict all others. */
export function within(cache: TableCache, bytesMax: number): TableCache {
  return {
    write: async (key, bytes) => bytes.length <= bytesMax && cache.write(key, bytes),
    writeRange: async (key, sizeBytes, offset, bytes) =>
      bytes.length <= bytesMax && cache.writeRange(key, sizeBytes, offset, bytes),
  }
}

function openForWriting(path: string): number {
  const flags = constants.O_RDWR | constants.O_CREAT
  try {
    return openSync(path, flags, 0o600)
  } catch {
    // The first file of a shard has no folder yet. Any other error comes again.
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    return openSync(path, flags, 0o600)
  }
}

/** @returns undefined when the file is not there */
export function openCached(path: string): number | undefined {
  try {
    return openSync(path, 'r')
  } catch {
    return undefined
  }
}
