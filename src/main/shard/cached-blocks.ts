/**
 * Blocks of tables for reads on the calling thread. Most are in the cache that it shares with a
 * worker. It never waits for the disk: a lookup that misses a block has it read into the page
 * cache first, and other reads go to the worker. A synchronous read can do neither, and reads local
 * files.
 */
import type { BlockBytes } from '../../codec/table/block-cursor.ts'
import {
  BlockCache,
  BlockCacheReader,
  type BlockCacheStats,
} from '../../shared/tables/block-cache.ts'
import { ColdRead } from '../../shared/tables/cold-read.ts'
import type { TableFiles } from '../../shared/tables/table-files.ts'
import {
  type BlockSource,
  forgetLastLookup,
  type TableHandle,
} from '../../shared/tables/table-handle.ts'
import type { TableMemory } from '../../shared/tables/table-memory.ts'
import type { TableStore } from './table-store.ts'

/** After so many misses in a row most reads go to the worker at once... */
const MISSES_MAX = 8
/** ...but one in so many is tried here, to find out when the cache has its blocks again. */
const TRIED_ONE_IN = 32

interface MissedBlock {
  readonly memory: TableMemory
  readonly number: number
}

export class CachedBlocks implements BlockSource {
  /** Direct lookups use it between reads. */
  cache: BlockCacheReader
  readonly #files: TableFiles
  readonly #tables: Pick<TableStore, 'opened'>
  /** Whether the read under way may read files. */
  #mayReadFiles = false
  /** Whether the read under way, or the last one, has taken a block from a file. */
  hasReadFiles = false
  /** The block that the last read has missed. */
  #missed: MissedBlock | undefined
  /** Whether the read under way has used the cache: most end in memtables. */
  #hasBegun = false
  #misses = 0
  #skipped = 0

  /**
   * @param files of this thread; they keep no blocks longer than a read takes
   */
  constructor(cache: BlockCacheReader, files: TableFiles, tables: Pick<TableStore, 'opened'>) {
    this.cache = cache
    this.#files = files
    this.#tables = tables
  }

  get stats(): BlockCacheStats {
    return this.cache.stats
  }

  /** Whether a read here is likely to find all its blocks. Ask once for each read. */
  get isWorthTrying(): boolean {
    if (this.#misses < MISSES_MAX) return true
    if (++this.#skipped < TRIED_ONE_IN) return false
    this.#skipped = 0
    return true
  }

  /** A direct lookup has found its block. */
  noteHit(): void {
    this.#misses = 0
    this.#missed = undefined
  }

  /** A direct lookup has missed this block of a whole table. */
  noteMiss(block: MissedBlock): void {
    this.#misses++
    this.#missed = block
  }

  /** Blocks are good until end(). Never nested. */
  begin(mayReadFiles: boolean): void {
    this.#mayReadFiles = mayReadFiles
    this.hasReadFiles = false
    this.#missed = undefined
  }

  /** TableFiles.touch() of the block that the last read has missed; undefined: it missed none. */
  touchMissed(): Promise<boolean> | undefined {
    const missed = this.#missed
    this.#missed = undefined
    const touched = missed && this.#files.touch(missed.memory, missed.number)
    // The read goes on here, so it was worth trying.
    if (touched !== undefined) this.#misses = 0
    return touched
  }

  /** @param isAnswered whether the read had all it needs */
  end(isAnswered: boolean): void {
    const hasUsedCache = this.#hasBegun
    if (hasUsedCache) this.cache.end()
    this.#hasBegun = false
    // Frees the memory of the blocks that came from files, for the next read.
    if (this.hasReadFiles) this.#files.beginRequest(undefined)
    if (this.#mayReadFiles) return
    if (!isAnswered) this.#misses++
    // A read that needed memtables only does not tell whether the cache is warm.
    else if (hasUsedCache) this.#misses = 0
  }

  memoryOf(table: TableHandle): TableMemory {
    if (!this.#mayReadFiles) throw new ColdRead(table, -1, false)
    const memory = this.#files.openLocal(table)
    this.#tables.opened(table, memory)
    return memory
  }

  block(table: TableHandle, memory: TableMemory, number: number): BlockBytes {
    this.#hasBegun = true
    const block = this.cache.get(memory, number)
    if (block !== undefined) return block
    if (this.#mayReadFiles) {
      this.hasReadFiles = true
      return this.#files.block(table, memory, number)
    }
    // The place of a block in a paged table is known only during a read.
    if (!memory.isPaged) this.#missed = { memory, number }
    throw new ColdRead(table, number, false)
  }

  /** A file was removed from the local cache. */
  closeFile(name: string): void {
    this.#files.closeFile(name)
  }

  close(): void {
    this.#files.close()
  }

  /** Frees the cache. Nothing is read afterwards. */
  release(): void {
    this.cache = new BlockCacheReader(BlockCache.create(0))
    forgetLastLookup()
    this.#missed = undefined
  }
}
