/**
 * Finds room in a dataDir for the few writes that a start cannot do without, such as node.json. A
 * node on a full disk must start, because only a running node can truncate its log.
 * A running log borrows from the reserve too, when its truncations need a new segment.
 *
 * Room comes from files that nothing relies on: unused files of the log, cached tables, and the
 * reserve. The reserve is a few files in reserve/ that only hold bytes and inodes. It is released
 * one file at a time, because another program may take whatever becomes free.
 *
 * Invariants
 *  1. Only removals make room, and a removal needs none.
 *  2. Files of the log and of the cache are removed only while neither is open.
 *  3. The file of the log's next segment goes last. Because it exists, rows may have filled the
 *     newest segment, and the log then needs that space to elect a leader and to flush.
 */
import { randomBytes } from 'node:crypto'
import { mkdir, readdir, stat, unlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { isThrowaway } from '../../shared/system/throwaway.ts'

/** XFS creates a file only if some hundred KiB are free. */
const RESERVE_BYTES_MAX = 1048576
/** The reserve takes at most this part of `logBytesMax`. */
const RESERVE_SHARE = 1 / 16
const RESERVE_FILES = 4
/** Cached tables are removed in steps of this size, so that a large cache stays warm. */
const CACHE_STEP_BYTES = 16777216
const SPARE_LOG_FILE = /\.spare$/
const NEXT_LOG_FILE = /\.log\.new$/

/** Frees some room. @returns false if it had nothing left to remove */
type Release = () => Promise<boolean>

export interface RoomDirectories {
  readonly reserve: string
  readonly log: string
  readonly cache: string
}

export class DiskRoom {
  readonly #directories: RoomDirectories
  readonly #reserveFiles: readonly string[]
  /** The size of each file of the reserve; 0 before fillReserve(). */
  #fileBytes = 0

  constructor(directories: RoomDirectories) {
    this.#directories = directories
    this.#reserveFiles = Array.from({ length: RESERVE_FILES }, (_, i) =>
      join(directories.reserve, `${i}.reserve`),
    )
  }

  /** Runs `work`, and retries it on a full disk. The log and the cache must not be open. */
  make<T>(work: () => Promise<T>): Promise<T> {
    return retryWithRoom(work, [
      () => this.#removeLogFiles(SPARE_LOG_FILE),
      () => this.#removeCachedTables(),
      () => this.#releaseReserve(),
      () => this.#removeLogFiles(NEXT_LOG_FILE),
    ])
  }

  /** As make(), but it is safe at any time: it only uses the reserve, and then refills that. */
  async borrow<T>(work: () => Promise<T>): Promise<T> {
    let hasBorrowed = false
    const release = (): Promise<boolean> => {
      hasBorrowed = true
      return this.#releaseReserve()
    }
    try {
      return await retryWithRoom(work, [release])
    } finally {
      if (hasBorrowed) await this.refill()
    }
  }

  /** Creates the reserve, or as much of it as fits. Never rejects. */
  async fillReserve(logBytesMax: number): Promise<void> {
    if (isThrowaway(this.#directories.reserve)) return
    const sizeBytes = Math.min(RESERVE_BYTES_MAX, logBytesMax * RESERVE_SHARE)
    this.#fileBytes = Math.ceil(sizeBytes / RESERVE_FILES)
    await this.refill()
  }

  /** Never rejects. Nothing is synced: the next start refills what a power cut has lost. */
  async refill(): Promise<void> {
    if (this.#fileBytes === 0) return
    await mkdir(this.#directories.reserve, { mode: 0o700 }).catch(() => {})
    // Zeros would take no room on a file system that compresses.
    const fill = async (file: string): Promise<void> => {
      const missing = this.#fileBytes - (await sizeOf(file))
      if (missing > 0) await writeFile(file, randomBytes(missing), { flag: 'a', mode: 0o600 })
    }
    await Promise.allSettled(this.#reserveFiles.map(fill))
  }

  async #releaseReserve(): Promise<boolean> {
    for (const file of this.#reserveFiles) if (await removed(file)) return true
    return false
  }

  async #removeLogFiles(pattern: RegExp): Promise<boolean> {
    const { log } = this.#directories
    const names = await readdir(log).catch(() => [])
    const unused = names.filter(name => pattern.test(name))
    return (await Promise.all(unused.map(name => removed(join(log, name))))).includes(true)
  }

  async #removeCachedTables(): Promise<boolean> {
    const listing = { recursive: true, withFileTypes: true } as const
    let hasRemoved = false
    let freedBytes = 0
    for (const entry of await readdir(this.#directories.cache, listing).catch(() => [])) {
      if (freedBytes >= CACHE_STEP_BYTES) break
      const file = join(entry.parentPath, entry.name)
      const sizeBytes = await sizeOf(file)
      if (!entry.isFile() || !(await removed(file))) continue
      hasRemoved = true
      freedBytes += sizeBytes
    }
    return hasRemoved
  }
}

/** Whether the disk, or this user's quota of it, has no bytes or no inodes left. */
export function lacksRoom(error: unknown): boolean {
  const { code } = (error ?? {}) as NodeJS.ErrnoException
  return code === 'ENOSPC' || code === 'EDQUOT'
}

/** @param releases each is used up before the next one */
async function retryWithRoom<T>(work: () => Promise<T>, releases: Release[]): Promise<T> {
  for (;;) {
    try {
      return await work()
    } catch (error) {
      if (!lacksRoom(error)) throw error
      while (releases.length > 0 && !(await releases[0]())) releases.shift()
      if (releases.length === 0) throw error
    }
  }
}

async function sizeOf(file: string): Promise<number> {
  return (await stat(file).catch(() => undefined))?.size ?? 0
}

function removed(file: string): Promise<boolean> {
  return unlink(file).then(
    () => true,
    () => false,
  )
}
