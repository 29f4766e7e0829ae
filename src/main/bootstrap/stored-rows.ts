/** Reads rows from tables and batches without an open store, and merges them. */
import { open, stat } from 'node:fs/promises'
import { compareBytes } from '../../codec/bytes.ts'
import { corruption } from '../../codec/errors.ts'
import { RowBatchReader } from '../../codec/row-batch.ts'
import { BlockCursor, wholeBlock } from '../../codec/table/block-cursor.ts'
import { FOOTER_BYTES } from '../../codec/table/table-format.ts'
import {
  decodeStoredBlock,
  readTable,
  readTop,
  sectionsOffset,
  type TableParts,
  type TableSource,
} from '../../codec/table/table-reader.ts'
import type { IoRunner } from '../threads/io-pool.ts'

/** A table is read in pieces of this size. */
const PIECE_BYTES = 1024 * 1024

export interface Row {
  readonly key: Uint8Array
  readonly sequence: number
  /** null: a delete. */
  readonly value: Uint8Array | null
}

export type Rows = AsyncIterableIterator<Row> | IterableIterator<Row>

/** A local file, or an object of the bucket. */
export interface StoredFile {
  readonly name: string
  readonly sizeBytes: number
  read(offset: number, length: number): Promise<Uint8Array>
}

export async function localFile(name: string): Promise<StoredFile> {
  const read = async (offset: number, length: number): Promise<Uint8Array> => {
    const file = await open(name)
    try {
      const { buffer, bytesRead } = await file.read(new Uint8Array(length), 0, length, offset)
      return buffer.subarray(0, bytesRead)
    } finally {
      await file.close()
    }
  }
  return { name, sizeBytes: (await stat(name)).size, read }
}

export function bucketFile(io: IoRunner, key: string, sizeBytes: number): StoredFile {
  return {
    name: key,
    sizeBytes,
    read: (offset, length) =>
      io.run({ type: 'getCallerObject', key, offset, length, inParts: false }),
  }
}

/**
 * The rows of a table: keys ascend, and the newest version comes first.
 * @param from skips the blocks before this key
 * @throws CORRUPTION
 */
export async function* tableRows(file: StoredFile, from?: Uint8Array): AsyncGenerator<Row> {
  const { index } = await readTableParts(file)
  const cursor = new BlockCursor()
  let piece: Uint8Array = new Uint8Array(0)
  let pieceAt = 0
  for (let block = from ? index.find(from) : 0; block < index.blockCount; block++) {
    const [offset, length] = [index.offset(block), index.storedBytes(block)]
    if (offset + length > pieceAt + piece.length) {
      pieceAt = offset
      piece = await file.read(
        offset,
        Math.max(length, Math.min(PIECE_BYTES, index.dataBytes - offset)),
      )
    }
    const stored = piece.subarray(offset - pieceAt, offset - pieceAt + length)
    const raw = decodeStoredBlock(stored, index.rawBytes(block), { file: file.name, block, offset })
    cursor.reset(wholeBlock(raw), file.name, block)
    for (cursor.seekFirst(); cursor.valid; cursor.next()) {
      const key = cursor.keyBytes.slice(0, cursor.keyLength)
      yield { key, sequence: cursor.sequence, value: cursor.isDelete ? null : cursor.value() }
    }
  }
}

/** All of a table but its blocks. @throws CORRUPTION */
export async function readTableParts({ name, sizeBytes, read }: StoredFile): Promise<TableParts> {
  if (sizeBytes < FOOTER_BYTES) throw corruption(`${name} is too short for a table`, { file: name })
  const start = sectionsOffset(await read(sizeBytes - FOOTER_BYTES, FOOTER_BYTES), sizeBytes, name)
  // The readers ask only for ranges that reach to the end of the file.
  const endFrom = async (from: number): Promise<TableSource> => {
    const end = await read(from, sizeBytes - from)
    return { sizeBytes, read: offset => end.subarray(offset - from) }
  }
  const top = readTop(await endFrom(start), name)
  return top.pages === undefined ? top : readTable(await endFrom(top.pages.dataBytes), name)
}

/** The rows of batches, in the order in which they were written. @throws CORRUPTION */
export function* batchRows(batches: Iterable<Uint8Array>): Generator<Row> {
  const reader = new RowBatchReader()
  for (const batch of batches) {
    for (reader.reset(batch); reader.next(); ) {
      const { sequence, isDelete, keyStart, keyLength, valueStart, valueLength } = reader
      const value = isDelete ? null : batch.subarray(valueStart, valueStart + valueLength)
      yield { key: batch.subarray(keyStart, keyStart + keyLength), sequence, value }
    }
  }
}

/** Sorts rows as a table has them. */
export function sortedRows(rows: Iterable<Row>): Rows {
  return [...rows].sort(inTableOrder).values()
}

/** Merges sources that are sorted as tables are: the newest version of each key, unless deleted. */
export function liveRows(sources: readonly Rows[]): AsyncGenerator<Row> {
  return newestRows(sources, false)
}

/** As liveRows(), and with the deletes if `hasDeletes`. */
export async function* newestRows(
  sources: readonly Rows[],
  hasDeletes: boolean,
): AsyncGenerator<Row> {
  /** The next row of each source, in order. */
  const heads: { row: Row; source: Rows }[] = []
  const advance = async (source: Rows): Promise<void> => {
    const { done, value: row } = await source.next()
    if (done) return
    const at = heads.findIndex(head => inTableOrder(row, head.row) < 0)
    heads.splice(at < 0 ? heads.length : at, 0, { row, source })
  }
  for (const source of sources) await advance(source)
  let lastKey: Uint8Array = new Uint8Array(0)
  for (let head = heads.shift(); head !== undefined; head = heads.shift()) {
    const { row, source } = head
    if ((hasDeletes || row.value !== null) && compareBytes(row.key, lastKey) !== 0) yield row
    lastKey = row.key
    await advance(source)
  }
}

function inTableOrder(a: Row, b: Row): number {
  return compareBytes(a.key, b.key) || b.sequence - a.sequence
}
