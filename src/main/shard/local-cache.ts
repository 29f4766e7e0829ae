/**
 * The table files on the local disk, and how many bytes they take. The newest tables are written
 * through if they fit; others come by ranges as reads miss them. When the files exceed bytesMax,
 * the least recently used ones go: the bucket has the same bytes.
 */
import { open, readdir, rm, stat } from 'node:fs/promises'
import { join, relative, sep } from 'node:path'
import { whenMissing } from '../../shared/files/when-missing.ts'
import type { Logger } from '../base/logger.ts'

/** Unit of `stat().blocks`. A file with holes takes less than its size. */
const STAT_BLOCK_BYTES = 512
const TABLE_SUFFIX = '.sst'
/** A range takes whole pages of the disk. */
const PAGE_BYTES = 4096
/**
 * Files that serve commits leave last, as long as they take no more than this part of the cache.
 */
const FAVOURED_SHARE: number = 3 / 4

/** Tables that are being written may take this part of the cache. */
const RESERVED_SHARE: number = 1 / 2

interface CachedFile {
  sizeBytes: number
  /** A bit for each page that a range has filled. */
  pages?: Uint8Array
}

export interface LocalCacheOptions {
  directory: string
  bytesMax: number
  /** Whether a file was read since the last call for it. */
  takeUsed: (name: string) => boolean
  /** Whether commits may need the file. */
  isFavoured?: (name: string) => boolean
  /** A file is removed: threads that have it open should close it. */
  onEvicted: (name: string) => void
  logger: Logger
}

export class LocalCache {
  readonly #options: LocalCacheOptions
  /** By name. */
  readonly #files = new Map<string, CachedFile>()
  readonly #clock: Clock<string>
  /** Removals under way; close() waits for them. */
  readonly #removals = new Set<Promise<void>>()
  /** Room for tables that are being written. */
  #reservedBytes = 0
  sizeBytes = 0
  evictions = 0

  constructor(options: LocalCacheOptions) {
    this.#options = options
    this.#clock = new Clock(options.takeUsed)
  }

  /** Takes over the tables of an earlier instance, and removes half-written files. */
  async load(): Promise<void> {
    for (const path of await filesBelow(this.#options.directory)) {
      const name = relative(this.#options.directory, path).replaceAll(sep, '/')
      if (!name.endsWith(TABLE_SUFFIX)) await rm(path, { force: true })
      else this.added(name, (await stat(path)).blocks * STAT_BLOCK_BYTES)
    }
  }

  /** `sizeBytes` more of a file are on the disk. */
  added(name: string, sizeBytes: number): void {
    this.#fileOf(name).sizeBytes += sizeBytes
    this.sizeBytes += sizeBytes
    this.#makeRoom(name)
  }

  /**
   * Keeps room free while `write` makes files, which the caller then adds.
   * @param write is told how many bytes it may write, which may be fewer than it wants
   */
  async withRoom<T>(wantedBytes: number, write: (bytesMax: number) => Promise<T>): Promise<T> {
    const leftBytes = Math.floor(this.#options.bytesMax * RESERVED_SHARE) - this.#reservedBytes
    const bytes = Math.min(Math.ceil(wantedBytes), leftBytes)
    this.#reservedBytes += bytes
    try {
      this.#makeRoom('')
      return await write(bytes)
    } finally {
      this.#reservedBytes -= bytes
    }
  }

  /** @param name of the file that goes last */
  #makeRoom(name: string): void {
    while (this.sizeBytes + this.#reservedBytes > this.#options.bytesMax) {
      // A file that is too large by itself goes too.
      const evicted = this.#clock.evict(name, this.#firstToGo()) ?? name
      this.#clock.remove(evicted)
      this.evictions++
      this.#drop(evicted)
    }
  }

  /**
   * A range of a file of `fileBytes` is on the disk. Pages that it had before do not count again.
   */
  addedRange(name: string, fileBytes: number, offset: number, length: number): void {
    const file = this.#fileOf(name)
    file.pages ??= new Uint8Array(Math.ceil(fileBytes / PAGE_BYTES / 8))
    let newPages = 0
    for (let page = Math.floor(offset / PAGE_BYTES); page * PAGE_BYTES < offset + length; page++) {
      const bit = 1 << (page & 7)
      if ((file.pages[page >>> 3] & bit) === 0) newPages++
      file.pages[page >>> 3] |= bit
    }
    const leftBytes = Math.ceil(fileBytes / PAGE_BYTES) * PAGE_BYTES - file.sizeBytes
    this.added(name, Math.max(0, Math.min(newPages * PAGE_BYTES, leftBytes)))
  }

  #fileOf(name: string): CachedFile {
    const file = this.#files.get(name) ?? { sizeBytes: 0 }
    if (!this.#files.has(name)) this.#clock.add(name)
    this.#files.set(name, file)
    return file
  }

  #firstToGo(): ((name: string) => boolean) | undefined {
    const { isFavoured, bytesMax } = this.#options
    if (isFavoured === undefined) return undefined
    let favouredBytes = 0
    for (const [name, file] of this.#files) if (isFavoured(name)) favouredBytes += file.sizeBytes
    const areTooMany = favouredBytes > bytesMax * FAVOURED_SHARE
    return name => isFavoured(name) === areTooMany
  }

  /** No installed manifest names the table any more. */
  remove(name: string): void {
    if (!this.#files.has(name)) return
    this.#clock.remove(name)
    this.#drop(name)
  }

  /** Resolves when no removal is under way. */
  async close(): Promise<void> {
    await Promise.all(this.#removals)
  }

  #drop(name: string): void {
    const { directory, logger, onEvicted } = this.#options
    this.sizeBytes -= this.#files.get(name)?.sizeBytes ?? 0
    this.#files.delete(name)
    onEvicted(name)
    const removal: Promise<void> = removeFile(join(directory, name))
      .catch((err: unknown) => logger.warn({ err, file: name }, 'a cached table was not removed'))
      .then(() => {
        this.#removals.delete(removal)
      })
    this.#removals.add(removal)
  }
}

/**
 * Also empties the file: an idle attached thread may have it open, which would keep its bytes on
 * the disk. A reader then finds the file too short, and takes that for a miss.
 */
async function removeFile(path: string): Promise<void> {
  // The file may be gone already, or the process may lack a descriptor.
  const file = await open(path, 'r+').catch(() => undefined)
  try {
    await rm(path, { force: true })
    await file?.truncate(0)
  } finally {
    await file?.close()
  }
}

async function filesBelow(directory: string): Promise<string[]> {
  const listing = readdir(directory, { recursive: true, withFileTypes: true })
  const entries = await listing.catch(whenMissing([]))
  return entries.filter(entry => entry.isFile()).map(entry => join(entry.parentPath, entry.name))
}

/** Chooses what leaves a full cache, by CLOCK (Corbató, 1968): recently used items stay. */
export class Clock<T> {
  readonly #takeUsed: (item: T) => boolean
  /** The hand is at the front. */
  #items: T[] = []

  /** @param takeUsed whether an item was used since the last call for it */
  constructor(takeUsed: (item: T) => boolean) {
    this.#takeUsed = takeUsed
  }

  add(item: T): void {
    this.#items.push(item)
  }

  remove(item: T): void {
    this.#items = this.#items.filter(other => other !== item)
  }

  /**
   * Takes out the item that is to go; undefined when `newest`, which stays, is the only one.
   * @param goesFirst other items stay while there is such a one
   */
  evict(newest: T, goesFirst?: (item: T) => boolean): T | undefined {
    const others = this.#items.filter(item => item !== newest)
    const first = goesFirst === undefined ? [] : others.filter(goesFirst)
    const candidates = first.length > 0 ? first : others
    // When all were used, the first one goes.
    const at = Math.max(
      0,
      candidates.findIndex(item => !this.#takeUsed(item)),
    )
    const passed = new Set(candidates.slice(0, at + 1))
    const evicted = candidates.at(at)
    this.#items = [...this.#items.filter(item => !passed.has(item)), ...candidates.slice(0, at)]
    return evicted
  }
}
