/**
 * Reads the rows of sorted tables, one table after the other, for a merge. The blocks are read in
 * large pieces, from the local cache file or else from the bucket. A block that fails its check is
 * fetched from the bucket, at most twice; then it is a CORRUPTION that names file, block and
 * offset.
 */

import { join } from 'node:path'
import { tableKey } from '../../codec/bucket/bucket-layout.ts'
import type { TableDescription } from '../../codec/bucket/manifest.ts'
import { isCorruption } from '../../codec/errors.ts'
import { BlockCursor, wholeBlock } from '../../codec/table/block-cursor.ts'
import type { CopiedBlock } from '../../codec/table/table-builder.ts'
import { BLOCK_COMPRESSION, BLOCK_TRAILER_BYTES } from '../../codec/table/table-format.ts'
import { decodeStoredBlock } from '../../codec/table/table-reader.ts'
import { readFully } from '../../shared/files/read-fully.ts'
import { closeCached } from '../../shared/tables/close-cached.ts'
import type { TableMemory } from '../../shared/tables/table-memory.ts'
import { openCached } from './cache-files.ts'
import { type FetchContext, getRange, readMemoryOf } from './table-fetch.ts'

const PIECE_BYTES = 1024 * 1024
/** Only a block with a large row needs more. */
const BLOCK_ROOM_BYTES = 64 * 1024
/** For a block that fails its check: a fetched one may have been damaged on its way. */
const FETCHES_MAX = 2

export class TableStream implements CopiedBlock {
  /** Stands on the present row; invalid after the last one. */
  readonly row: BlockCursor = new BlockCursor()
  /** The block that the row is in. */
  raw: Uint8Array = new Uint8Array(0)
  compressed: Uint8Array | undefined
  readonly #blocks: AsyncGenerator<Block, undefined>

  private constructor(blocks: AsyncGenerator<Block, undefined>) {
    this.#blocks = blocks
  }

  /**
   * Stands on the first row; with `from` on the first row of the block that may have that key.
   * @param tables sorted by key, without overlaps
   */
  static async open(
    context: FetchContext,
    tables: readonly TableDescription[],
    from?: Uint8Array,
  ): Promise<TableStream> {
    const stream = new TableStream(blocksOf(context, tables, from))
    await stream.nextBlock()
    return stream
  }

  /** Goes to the first row of the next block. Call it when row.next() has found no more rows. */
  async nextBlock(): Promise<void> {
    const { value } = await this.#blocks.next()
    if (value === undefined) {
      this.row.clear()
      return
    }
    this.raw = value.raw
    this.compressed = value.compressed
    this.row.reset(wholeBlock(value.raw), value.file, value.number)
    this.row.seekFirst()
  }

  async close(): Promise<void> {
    await this.#blocks.return(undefined)
  }
}

/** Good until the next block is read. */
interface Block extends Omit<CopiedBlock, 'row'> {
  file: string
  number: number
}

async function* blocksOf(
  context: FetchContext,
  tables: readonly TableDescription[],
  from: Uint8Array | undefined,
): AsyncGenerator<Block, undefined> {
  for (const table of tables) {
    const name = tableKey(table)
    const { memory } = await readMemoryOf(context, table, false)
    const pieces = new Pieces(context, memory, openCached(join(context.cacheDirectory, name)))
    try {
      const first = from === undefined ? 0 : memory.findBlock(from)
      for (let number = first; number < memory.blockCount; number++) {
        yield await pieces.block(number)
      }
    } finally {
      pieces.close()
    }
  }
}

/** A table's blocks, read some at a time: a piece is whole blocks of some PIECE_BYTES together. */
class Pieces {
  readonly #context: FetchContext
  readonly #memory: TableMemory
  readonly #file: number | undefined
  /** Where the present piece is in the file, and its bytes. */
  #offset = 0
  #bytes: Uint8Array = new Uint8Array(0)
  /** Room for a piece from the file; the next piece overwrites it. */
  #room = new Uint8Array(0)
  /** New memory for each block would make V8 collect the whole heap every few megabytes. */
  readonly #blockRoom = new Uint8Array(BLOCK_ROOM_BYTES)

  constructor(context: FetchContext, memory: TableMemory, file: number | undefined) {
    this.#context = context
    this.#memory = memory
    this.#file = file
  }

  async block(number: number): Promise<Block> {
    const end = this.#memory.index.offset(number + 1)
    if (end > this.#offset + this.#bytes.length && !this.#read(number)) await this.#fetch(number)
    for (let fetches = 0; ; fetches++) {
      try {
        return this.#decode(number)
      } catch (error) {
        if (fetches === FETCHES_MAX || !isCorruption(error)) throw error
      }
      await this.#fetch(number)
    }
  }

  close(): void {
    if (this.#file !== undefined) closeCached(this.#file)
  }

  #decode(number: number): Block {
    const offset = this.#memory.index.offset(number)
    const at = offset - this.#offset
    const stored = this.#bytes.subarray(at, at + this.#memory.index.storedBytes(number))
    const { name: file, index } = this.#memory
    const place = { file, block: number, offset }
    const raw = decodeStoredBlock(stored, index.rawBytes(number), place, this.#blockRoom)
    const end = stored.length - BLOCK_TRAILER_BYTES
    const compressed = stored[end] === BLOCK_COMPRESSION.lz4 ? stored.subarray(0, end) : undefined
    return { file, number, raw, compressed }
  }

  /** Length of the piece that begins with a block. */
  #lengthFrom(number: number): number {
    const memory = this.#memory
    const offset = memory.index.offset(number)
    let end = number + 1
    while (end < memory.blockCount && memory.index.offset(end + 1) - offset <= PIECE_BYTES) end++
    return memory.index.offset(end) - offset
  }

  /** @returns false when the file does not have the piece: the bucket has the same bytes */
  #read(number: number): boolean {
    if (this.#file === undefined) return false
    const length = this.#lengthFrom(number)
    if (this.#room.length < length) this.#room = new Uint8Array(Math.max(length, PIECE_BYTES))
    const bytes = this.#room.subarray(0, length)
    const offset = this.#memory.index.offset(number)
    try {
      if (readFully(this.#file, bytes, offset) < length) return false
    } catch {
      return false
    }
    this.#offset = offset
    this.#bytes = bytes
    return true
  }

  async #fetch(number: number): Promise<void> {
    const offset = this.#memory.index.offset(number)
    const length = this.#lengthFrom(number)
    this.#bytes = await getRange(this.#context, this.#memory.name, offset, length)
    this.#offset = offset
  }
}
