/**
 * Where a worker finds the blocks of tables: in the block cache, else in what was fetched for the
 * request, else in the local file, which it reads synchronously. It verifies every block that does
 * not come from the block cache. A file may be missing or have holes: then it throws ColdRead, and
 * main has the block fetched.
 */

import { existsSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { isCorruption } from '../../codec/errors.ts'
import { WORK_INPUT } from '../../codec/hash.ts'
import { type BlockBytes, wholeBlock } from '../../codec/table/block-cursor.ts'
import type { BlockPlace } from '../../codec/table/index-page.ts'
import { BLOCK_TRAILER_BYTES } from '../../codec/table/table-format.ts'
import { borrowStoredBlock } from '../../codec/table/table-reader.ts'
import { readFully } from '../files/read-fully.ts'
import type { BlockCache } from './block-cache.ts'
import { blockId, type Carried } from './carried.ts'
import { closeCached } from './close-cached.ts'
import { ColdRead } from './cold-read.ts'
import { FRAME_BYTES } from './frames.ts'
import { readMemory } from './table-forms.ts'
import type { BlockSource, TableHandle } from './table-handle.ts'
import type { TableMemory } from './table-memory.ts'

/** When more are open, the one that was opened first is closed. */
const FILES_OPEN_MAX = 256
/**
 * So many blocks of a request are copied into memory that the next one uses again. New memory for
 * each block would make V8 collect the thread's whole heap every thousand blocks.
 */
const ROOMS = 8
/**
 * A request that has used up the rooms remembers so many further copies. A truncation looks up
 * hundreds of objects in the same few blocks, and would otherwise decode a block for each.
 */
const COPIES_MAX = 128

/** The system gives the number of a closed file to the next one, so a lent file stays open. */
export interface OpenFile {
  readonly fd: number
  /** Its loans, and one more until closeFile(). */
  users: number
}

export class TableFiles implements BlockSource {
  readonly #directory: string
  readonly #cache: BlockCache | undefined
  readonly #open = new Map<string, OpenFile>()
  #carried: Carried | undefined
  #scratch: Uint8Array = new Uint8Array(0)
  readonly #rooms: Uint8Array[] = []
  #roomsUsed = 0
  /** Blocks of this request that the cache has not taken, by blockId(). */
  #copies: Map<number, BlockBytes> | undefined

  /**
   * @param directory of the local cache
   * @param cache of a worker. A calling thread puts the blocks into the cache itself
   */
  constructor(directory: string, cache?: BlockCache) {
    this.#directory = directory
    this.#cache = cache
  }

  /** Ends the request before, whose blocks may go. @param carried what was fetched for this one */
  beginRequest(carried: Carried | undefined): void {
    this.#cache?.beginRequest()
    this.#roomsUsed = 0
    this.#copies = undefined
    this.#carried = carried
  }

  memoryOf(table: TableHandle): TableMemory {
    const carried = this.#carried?.memoryOf(table.name)
    if (carried === undefined) throw new ColdRead(table, -1, false)
    return carried
  }

  /** The memory of a table from its local file. @throws ColdRead when the file does not have it */
  openLocal(table: TableHandle, mustPage: boolean): TableMemory {
    const { sizeBytes } = table.description
    const read = (offset: number, length: number): Uint8Array => {
      const bytes = this.#read(table.name, offset, length, this.#scratchFor(length))
      if (bytes === undefined) throw new ColdRead(table, -1, false)
      return bytes
    }
    // The file has all pages only if the table was written here, or was whole once.
    for (const isPaged of mustPage ? [true] : [false, true]) {
      try {
        return readMemory({ sizeBytes, read }, table.description, table.name, isPaged)
      } catch (error) {
        if (!isCorruption(error)) throw error
      }
    }
    throw new ColdRead(table, -1, true)
  }

  isCached(memory: TableMemory, number: number): boolean {
    return this.#cache?.has(memory, number) === true
  }

  /** A block, good until the next beginRequest(). */
  block(table: TableHandle, memory: TableMemory, number: number, isScan = false): BlockBytes {
    const id = blockId(table, number)
    const carried = this.#carried?.use(id)
    const cached = this.#cache?.get(memory, number, isScan)
    if (cached !== undefined) return cached
    const known = this.#copies?.get(id)
    const bytes = known?.bytes ?? this.borrow(table, memory, number, carried)
    const block = this.#cache?.put(memory, number, bytes)
    if (block !== undefined && block.bytes !== bytes) return block
    if (known !== undefined) return known
    if (this.#roomsUsed < ROOMS) return this.keep(bytes)
    if (this.#copies === undefined || this.#copies.size === COPIES_MAX) this.#copies = new Map()
    const copy = this.keep(bytes)
    this.#copies.set(id, copy)
    return copy
  }

  /** A copy of a borrowed block, good until the next beginRequest(). */
  keep(bytes: Uint8Array): BlockBytes {
    if (this.#roomsUsed === ROOMS || bytes.length > FRAME_BYTES) return wholeBlock(bytes.slice())
    this.#rooms[this.#roomsUsed] ??= new Uint8Array(FRAME_BYTES)
    const room = this.#rooms[this.#roomsUsed++]
    room.set(bytes)
    return wholeBlock(room.subarray(0, bytes.length))
  }

  /**
   * Reads a block past the cache. Copy it at once: the next read, hash or decompression on this
   * thread overwrites it.
   * @param carried its stored bytes, if they were fetched
   * @throws ColdRead
   */
  borrow(
    table: TableHandle,
    memory: TableMemory,
    number: number,
    carried?: Uint8Array,
  ): Uint8Array {
    const place = table.indexOf(memory).placeOf(number)
    const stored = carried ?? this.#fromFile(table.name, place)
    if (stored === undefined) throw new ColdRead(table, number, false, place)
    if (carried === undefined) memory.markFileUsed()
    try {
      return decode(table.name, number, place, stored)
    } catch (error) {
      if (!isCorruption(error)) throw error
      const mayFetch = carried === undefined || this.#carried?.distrust(blockId(table, number))
      throw mayFetch ? new ColdRead(table, number, true, place) : error
    }
  }

  /**
   * Puts a block of a whole memory into the cache.
   * @param isReplacement its rows were in the cache before, in a table that is gone: so it takes
   * the room of such blocks, and evicts no other
   * @returns false when there is no such room, or the local file does not have the block
   */
  readAhead(memory: TableMemory, number: number, isReplacement: boolean): boolean {
    const cache = this.#cache
    if (cache === undefined || (isReplacement && !cache.mayHaveRoom)) return false
    if (cache.has(memory, number)) return true
    const place = memory.placeOf(number)
    const stored = this.#fromFile(memory.name, place)
    if (stored === undefined) return false
    try {
      const bytes = decode(memory.name, number, place, stored)
      return cache.putAhead(memory, number, bytes, !isReplacement)
    } catch {
      // Damaged: a read that needs the block has it fetched again.
      return false
    }
  }

  isOpen(name: string): boolean {
    return this.#open.has(name)
  }

  /** A file for another thread to read, open until giveBack(). Undefined when there is none. */
  lend(name: string): OpenFile | undefined {
    const file = this.#fileOf(name)
    if (file !== undefined) file.users++
    return file
  }

  giveBack(file: OpenFile): void {
    if (--file.users === 0) closeCached(file.fd)
  }

  /** For a file that was deleted. */
  closeFile(name: string): void {
    const file = this.#open.get(name)
    if (file === undefined) return
    this.#open.delete(name)
    this.giveBack(file)
  }

  /** Removes the table's blocks from the cache. */
  forgetBlocks(memory: TableMemory): void {
    this.#cache?.forget(memory)
  }

  close(): void {
    for (const file of this.#open.values()) this.giveBack(file)
    this.#open.clear()
  }

  /** A block as it is stored; undefined when the local file does not have it. */
  #fromFile(name: string, { offset, storedBytes }: BlockPlace): Uint8Array | undefined {
    const memory = storedBytes <= WORK_INPUT.length ? WORK_INPUT : this.#scratchFor(storedBytes)
    const stored = this.#read(name, offset, storedBytes, memory)
    if (stored !== undefined && !isHole(stored)) return stored
    // The cache may have removed this file since it was opened. A fetch then fills a new one.
    this.closeFile(name)
    return undefined
  }

  /** Memory that is good until the next read. */
  #scratchFor(length: number): Uint8Array {
    if (this.#scratch.length < length) this.#scratch = new Uint8Array(length)
    return this.#scratch
  }

  /** Reads to the start of `memory`. Undefined when the file does not have all of it. */
  #read(name: string, offset: number, length: number, memory: Uint8Array): Uint8Array | undefined {
    return this.readInto(memory, name, offset, length) ? memory.subarray(0, length) : undefined
  }

  /** Reads to the start of `memory`, and verifies nothing. @returns whether the file had it all */
  readInto(memory: Uint8Array, name: string, offset: number, length: number): boolean {
    const file = this.#fileOf(name)
    try {
      return file !== undefined && readFully(file.fd, memory, offset, length) === length
    } catch {
      // The disk has failed; the bucket has the same bytes.
      return false
    }
  }

  #fileOf(name: string): OpenFile | undefined {
    const known = this.#open.get(name)
    if (known !== undefined) return known
    const path = join(this.#directory, name)
    // A cold table has no file, and the error of a failed open costs far more than this check.
    if (!existsSync(path)) return undefined
    let file: OpenFile
    try {
      file = { fd: openSync(path, 'r'), users: 1 }
    } catch {
      return undefined
    }
    if (this.#open.size >= FILES_OPEN_MAX) {
      for (const [first] of this.#open) {
        this.closeFile(first)
        break
      }
    }
    this.#open.set(name, file)
    return file
  }
}

function decode(file: string, block: number, place: BlockPlace, stored: Uint8Array): Uint8Array {
  return borrowStoredBlock(stored, place.rawBytes, { file, block, offset: place.offset })
}

/** Whether nothing was written there: a file is zero then, and a block's checksum is not. */
function isHole(stored: Uint8Array): boolean {
  for (let i = stored.length - BLOCK_TRAILER_BYTES; i < stored.length; i++) {
    if (stored[i] !== 0) return false
  }
  return true
}
