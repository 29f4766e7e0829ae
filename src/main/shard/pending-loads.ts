/**
 * The blocks that the block loader is reading for a calling thread. Lookups that miss the same
 * block share its load. A block that has come goes into the cache, and its lookups run at once,
 * before another block can evict it.
 */

import type { BlockCacheReader } from '../../shared/tables/block-cache.ts'
import { blockId } from '../../shared/tables/carried.ts'
import type { OpenFile, TableFiles } from '../../shared/tables/table-files.ts'
import type { TableMemory } from '../../shared/tables/table-memory.ts'
import type { BlockLoad, BlockLoader } from './block-loader.ts'
import type { MissedBlock } from './miss.ts'

/** The cache has the block, unless it brings its own bytes. */
export interface LoadedBlock {
  readonly id: number
  readonly bytes: Uint8Array | undefined
}

/** Gets undefined if the worker has to read the block. Must not throw. */
export type OnLoaded = (block: LoadedBlock | undefined) => void

interface Load extends BlockLoad {
  readonly memory: TableMemory
  readonly number: number
  readonly file: OpenFile
  readonly waiters: OnLoaded[]
  /** A later load in the same chain. */
  next: Load | undefined
}

const CHAINS = 1024

export class PendingLoads {
  readonly #owner: { readonly cache: BlockCacheReader }
  readonly #files: TableFiles
  readonly #loader: BlockLoader
  /**
   * A hash table. A Map with so many deletions keeps its dead entries alive through the garbage
   * collections of the young generation.
   */
  readonly #chains = new Array<Load | undefined>(CHAINS).fill(undefined)

  constructor(owner: { readonly cache: BlockCacheReader }, files: TableFiles, loader: BlockLoader) {
    this.#owner = owner
    this.#files = files
    this.#loader = loader
  }

  /** @returns false if the worker has to read the block; then `onLoaded` is not called */
  add({ memory, number, place }: MissedBlock, onLoaded: OnLoaded): boolean {
    const chain = chainOf(memory, number)
    let last: Load | undefined
    for (let load = this.#chains[chain]; load !== undefined; load = load.next) {
      last = load
      if (load.memory !== memory || load.number !== number) continue
      load.waiters.push(onLoaded)
      return true
    }
    const file = this.#files.lend(memory.name)
    if (file === undefined) return false
    const load: Load = {
      memory,
      number,
      file,
      descriptor: file.fd,
      place,
      waiters: [onLoaded],
      next: undefined,
      end: bytes => this.#end(load, bytes),
    }
    if (!this.#loader.load(load)) {
      this.#files.giveBack(file)
      return false
    }
    if (last === undefined) this.#chains[chain] = load
    else last.next = load
    return true
  }

  #end({ memory, number, file, waiters, next }: Load, bytes: Uint8Array | undefined): void {
    // Loads end in their order, so this one is the first of its chain.
    this.#chains[chainOf(memory, number)] = next
    this.#files.giveBack(file)
    if (bytes === undefined) {
      // The local cache may have removed the file since it was opened. A fetch fills a new one.
      this.#files.closeFile(memory.name)
      for (const onLoaded of waiters) onLoaded(undefined)
      return
    }
    memory.markFileUsed()
    const { cache } = this.#owner
    const isCached = cache.put(memory, number, bytes)
    const block = { id: blockId(memory, number), bytes: isCached ? undefined : bytes.slice() }
    if (isCached) cache.skipNextHit(memory, number)
    for (const onLoaded of waiters) onLoaded(block)
  }
}

function chainOf(memory: TableMemory, number: number): number {
  return (memory.tag + number) & (CHAINS - 1)
}
