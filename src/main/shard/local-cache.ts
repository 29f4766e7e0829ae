/**
 * The table files on the local disk, and how many bytes they take. The newest tables are written
 * through if they fit; others come by ranges as reads miss them. When the files exceed bytesMax,
 * the least recently used ones go: the bucket has the same bytes.
 *
 * The log comes first. When it finds the disk full, the cache shrinks, and grows again only into
 * space that is free. No error of the disk leaves this file.
 */
import { open, readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { freeBytesAt } from '../../shared/system/free-space.ts'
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

/** A full disk makes the cache free so many times the space that the log has asked for. */
const YIELDED_FILES = 2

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
  /** `bytesMax`, or less after the disk was full. */
  #limitBytes: number
  /** The space that the cache leaves free when it grows again. */
  #yieldedBytes = 0
  sizeBytes = 0
  evictions = 0

  constructor(options: LocalCacheOptions) {
    this.#options = options
    this.#limitBytes = options.bytesMax
    this.#clock = new Clock(options.takeUsed)
  }

  /** Takes over the tables of an earlier instance, and removes half-written files. */
  load(): Promise<void> {
    return this.#loadFolder('')
  }

  /** @param folder ends with a slash, or is empty */
  async #loadFolder(folder: string): Promise<void> {
    const { directory } = this.#options
    const listing = readdir(join(directory, folder), { withFileTypes: true })
    const entries = await listing.catch(error => this.#skip(folder, error))
    for (const entry of entries ?? []) {
      const name = folder + entry.name
      const path = join(directory, name)
      if (entry.isDirectory()) await this.#loadFolder(`${name}/`)
      if (!entry.isFile()) continue
      const isTable = name.endsWith(TABLE_SUFFIX)
      const stats = isTable ? await stat(path).catch(error => this.#skip(name, error)) : undefined
      if (stats !== undefined) this.added(name, stats.blocks * STAT_BLOCK_BYTES)
      else await rm(path, { force: true }).catch(error => this.#skip(name, error))
    }
  }

  #skip(file: string, err: NodeJS.ErrnoException): undefined {
    if (err.code === 'ENOENT') return
    this.#options.logger.warn({ err, file }, 'a part of the local cache cannot be used')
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
    const leftBytes = Math.floor(this.#limit() * RESERVED_SHARE) - this.#reservedBytes
    const bytes = Math.max(0, Math.min(Math.ceil(wantedBytes), leftBytes))
    this.#reservedBytes += bytes
    try {
      this.#makeRoom('')
      return await write(bytes)
    } finally {
      this.#reservedBytes -= bytes
    }
  }

  /** The disk has no room for a file of the log, which has `sizeBytes`. */
  yieldSpace(sizeBytes: number): void {
    this.#yieldedBytes = YIELDED_FILES * sizeBytes
    this.#limitBytes = Math.max(0, this.sizeBytes - this.#yieldedBytes)
    this.#makeRoom('')
  }

  /** Raises a lowered limit as far as the disk has space again. */
  #limit(): number {
    const { bytesMax, directory } = this.#options
    if (this.#limitBytes === bytesMax) return bytesMax
    const freeBytes = freeBytesAt(directory) ?? Number.POSITIVE_INFINITY
    const fittingBytes = this.sizeBytes + freeBytes - this.#yieldedBytes
    this.#limitBytes = Math.min(bytesMax, Math.max(this.#limitBytes, fittingBytes))
    return this.#limitBytes
  }

  /** @param name of the file that goes last */
  #makeRoom(name: string): void {
    const isOver = (): boolean =>
      this.#files.size > 0 && this.sizeBytes + this.#reservedBytes > this.#limitBytes
    if (name !== '' && isOver()) this.#limit()
    while (isOver()) {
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
    const { isFavoured } = this.#options
    if (isFavoured === undefined) return undefined
    let favouredBytes = 0
    for (const [name, file] of this.#files) if (isFavoured(name)) favouredBytes += file.sizeBytes
    const areTooMany = favouredBytes > this.#limitBytes * FAVOURED_SHARE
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
