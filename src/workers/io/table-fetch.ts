/**
 * Fetches the part of a table that a read misses: a range of its blocks, or its memory, which is
 * all but its blocks. The memory may come from the local cache file; the rest comes from the
 * bucket, by ranged gets, and is written to the file. Bytes that fail their check are fetched once
 * more.
 */
import { fstatSync } from 'node:fs'
import { join } from 'node:path'
import { tableKey } from '../../codec/bucket/bucket-layout.ts'
import type { TableDescription } from '../../codec/bucket/manifest.ts'
import { corruption, isCorruption } from '../../codec/errors.ts'
import type { FileRange, OpenedTable } from '../../shared/bucket/io-tasks.ts'
import type { ObjectStore } from '../../shared/bucket/object-store.ts'
import { withRetry } from '../../shared/bucket/retry.ts'
import { readFully } from '../../shared/files/read-fully.ts'
import { closeCached } from '../../shared/tables/close-cached.ts'
import { readMemory, seemsPacked, wholeBytesOf } from '../../shared/tables/table-forms.ts'
import type { TableMemory } from '../../shared/tables/table-memory.ts'
import { openCached, type TableCache } from './cache-files.ts'

/** The first guess at the size of a table's top: enough for 300 partitions. */
const TOP_BYTES = 16 * 1024
/** A table with packs has four times the extents, and so the partitions. */
const PACKED_TOP_BYTES: number = 4 * TOP_BYTES
/** A smaller table comes as a whole with its memory. */
const SMALL_TABLE_BYTES = 128 * 1024

/** A get without an answer is repeated after this time, before the reader gives up. */
const ATTEMPT_MS = 10_000

export interface FetchContext {
  bucket: ObjectStore
  cache: TableCache
  cacheDirectory: string
  /** How long the bucket may take for one range, retries included. */
  deadlineMs: number
}

/**
 * Makes a table's memory, and writes what it has fetched for that into the local cache.
 * @throws CORRUPTION when the object is missing or damaged; UNAVAILABLE when the bucket fails
 */
export async function openTable(
  context: FetchContext,
  table: TableDescription,
  isPaged = false,
): Promise<OpenedTable> {
  const { memory, fetchedBytes, used } = await readMemoryOf(context, table, isPaged)
  if (used.length > 0) {
    const { sizeBytes } = table
    await context.cache.writeRange(tableKey(table), sizeBytes, sizeBytes - used.length, used)
  }
  return { memory: memory.memory, fetchedBytes, cachedBytes: used.length }
}

interface ReadMemory {
  memory: TableMemory
  fetchedBytes: number
  /** The end of the file, as far as it was fetched and has no part of a block. */
  used: Uint8Array
}

/** As openTable(), but leaves the local cache as it is. */
export async function readMemoryOf(
  context: FetchContext,
  table: TableDescription,
  isPaged: boolean,
): Promise<ReadMemory> {
  const memory = readLocal(join(context.cacheDirectory, tableKey(table)), table, isPaged)
  if (memory !== undefined) return { memory, fetchedBytes: 0, used: new Uint8Array(0) }
  return await readRemote(context, table, isPaged).catch((error: unknown) => {
    if (!isCorruption(error)) throw error
    // It may have been damaged on its way: a second failure means that the object is.
    return readRemote(context, table, isPaged)
  })
}

/**
 * Bytes [offset, offset + length) of the file, in memory of their own.
 * @param around the range that is fetched and written to the local cache; it includes those bytes
 */
export async function fetchBlocks(
  context: FetchContext,
  table: TableDescription,
  offset: number,
  length: number,
  around: FileRange = { offset, length },
): Promise<Uint8Array> {
  const name = tableKey(table)
  const bytes = await getRange(context, name, around.offset, around.length)
  await context.cache.writeRange(name, table.sizeBytes, around.offset, bytes)
  // A message takes the whole buffer of a view along.
  if (bytes.buffer.byteLength === length) return bytes
  const at = offset - around.offset
  return new Uint8Array(bytes.subarray(at, at + length))
}

/** Undefined when the file is missing, has holes there, is damaged or cannot be read. */
function readLocal(
  path: string,
  table: TableDescription,
  isPaged: boolean,
): TableMemory | undefined {
  const file = openCached(path)
  if (file === undefined) return undefined
  try {
    if (fstatSync(file).size !== table.sizeBytes) return undefined
    // A file that is too short gives fewer bytes, which the table's own checks find out.
    const read = (offset: number, length: number): Uint8Array => {
      const bytes = new Uint8Array(length)
      return bytes.subarray(0, readFully(file, bytes, offset))
    }
    return readMemory({ sizeBytes: table.sizeBytes, read }, table, tableKey(table), isPaged)
  } catch {
    // An error that is not the disk's comes again with the bucket's bytes.
    return undefined
  } finally {
    closeCached(file)
  }
}

/** The reader wants the file from this offset on. */
class Wanted {
  readonly offset: number

  constructor(offset: number) {
    this.offset = offset
  }
}

/** Gets the end of the file by a guess, and more of it if the reader asks for more. */
async function readRemote(
  context: FetchContext,
  table: TableDescription,
  isPaged: boolean,
): Promise<ReadMemory> {
  const [name, { sizeBytes }] = [tableKey(table), table]
  const isSmall = sizeBytes <= SMALL_TABLE_BYTES
  const topBytes = seemsPacked(table) ? PACKED_TOP_BYTES : TOP_BYTES
  let from = isSmall ? 0 : sizeBytes - (isPaged ? topBytes : wholeBytesOf(table))
  let usedFrom = isSmall ? 0 : sizeBytes
  let end = await getRange(context, name, from, sizeBytes - from)
  const read = (offset: number, length: number): Uint8Array => {
    if (offset < from) throw new Wanted(offset)
    usedFrom = Math.min(usedFrom, offset)
    return end.subarray(offset - from, offset - from + length)
  }
  for (;;) {
    try {
      const memory = readMemory({ sizeBytes, read }, table, name, isPaged)
      return { memory, fetchedBytes: end.length, used: end.subarray(usedFrom - from) }
    } catch (error) {
      if (!(error instanceof Wanted)) throw error
      const more = await getRange(context, name, error.offset, from - error.offset)
      const joined = new Uint8Array(more.length + end.length)
      joined.set(more)
      joined.set(end, more.length)
      ;[from, end] = [error.offset, joined]
    }
  }
}

/** Bytes [offset, offset + length) of an object. @throws CORRUPTION when the object is shorter */
export async function getRange(
  { bucket, deadlineMs }: FetchContext,
  name: string,
  offset: number,
  length: number,
): Promise<Uint8Array> {
  return withRetry({ deadlineMs, attemptTimeoutMs: ATTEMPT_MS }, async (signal, onProgress) => {
    const bytes = await bucket.get(name, { offset, length, signal, onProgress })
    if (bytes === null) throw corruption(`${name} is not in the bucket`, { file: name })
    if (bytes.length !== length) await expectLonger(bucket, name, offset + length, signal)
    return bytes
  })
}

/**
 * Tells a body that was cut short on its way, which is worth a retry, from an object that is short.
 */
async function expectLonger(
  bucket: ObjectStore,
  name: string,
  end: number,
  signal: AbortSignal,
): Promise<never> {
  const info = await bucket.head(name, { signal })
  const sizeBytes = info?.sizeBytes ?? 0
  if (sizeBytes >= end) throw new Error(`the response for ${name} ended before byte ${end}`)
  throw corruption(`${name} in the bucket ends at ${sizeBytes}`, { file: name, offset: sizeBytes })
}
