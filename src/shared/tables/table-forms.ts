/** Estimates from a table's description: the size of its memory, and whether commits need it. */
import type { TableDescription } from '../../codec/bucket/manifest.ts'
import { ROW_TYPE } from '../../codec/keys.ts'
import { readTable, readTop, type TableSource } from '../../codec/table/table-reader.ts'
import { TableMemory } from './table-memory.ts'

/** The index has 69 bytes for a block of 8 KiB, which may be compressed; a filter 10 bits a key. */
const INDEX_SHARE: number = 1 / 100
const FILTER_BYTES_A_KEY = 1.25
/** A description has no version. Extents that take fewer bytes than this are mostly packed. */
const PACKED_ROW_BYTES_MAX = 45
/** The directory has 24 bytes for a pack, and a large pack has at least 48 rows. */
const DIRECTORY_BYTES_A_ROW = 0.5
/** Most rows of a table with packs are in no filter, so its size gives the closer limit. */
const PACKED_SHARE_MAX: number = 1 / 20
/** The header, and the filter and starts of some hundred partitions. */
const FIXED_BYTES = 16 * 1024

function hasOnlyExtents({ smallestKey, greatestKey }: TableDescription): boolean {
  return smallestKey[0] === ROW_TYPE.extent && greatestKey[0] === ROW_TYPE.extent
}

export function mayHave({ smallestKey, greatestKey }: TableDescription, type: number): boolean {
  return smallestKey[0] <= type && type <= greatestKey[0]
}

export function seemsPacked(table: TableDescription): boolean {
  return mayHave(table, ROW_TYPE.extent) && table.sizeBytes < table.rows * PACKED_ROW_BYTES_MAX
}

/** About the size of the table's whole memory, and of the file behind its blocks. */
export function wholeBytesOf(table: TableDescription): number {
  const { rows, sizeBytes } = table
  const filterBytes = hasOnlyExtents(table) ? 0 : rows * FILTER_BYTES_A_KEY
  const ofRows = seemsPacked(table)
    ? Math.max(rows * DIRECTORY_BYTES_A_ROW, Math.min(filterBytes, sizeBytes * PACKED_SHARE_MAX))
    : filterBytes
  return Math.ceil(Math.min(sizeBytes, FIXED_BYTES + sizeBytes * INDEX_SHARE + ofRows))
}

/**
 * Whether commits ask the table for keys that it mostly lacks: ids of new objects and of requests.
 * Without its key filter, each such question would read a block.
 */
export function needsKeyFilter(table: TableDescription): boolean {
  return table.level === 0 || mayHave(table, ROW_TYPE.request)
}

/**
 * Every thread opens tables by this rule. Whole tables that do not fit would evict each other.
 * @param wholeRoomBytes see TableStore
 */
export function opensPaged(table: TableDescription, wholeRoomBytes: number): boolean {
  if (wholeRoomBytes === Number.POSITIVE_INFINITY) return false
  return !(needsKeyFilter(table) && wholeBytesOf(table) <= wholeRoomBytes)
}

/** Whether the first commit of a partition may read the table, unless the partition was idle. */
export function servesCommits(table: TableDescription): boolean {
  const { partition, term, removedTopic, request } = ROW_TYPE
  return table.level <= 1 || [partition, term, removedTopic, request].some(of => mayHave(table, of))
}

/** @param isPaged a table of version 5 is whole all the same @throws CORRUPTION; NEWER_FORMAT */
export function readMemory(
  source: TableSource,
  table: TableDescription,
  name: string,
  isPaged: boolean,
): TableMemory {
  const parts = isPaged ? readTop(source, name) : readTable(source, name)
  // In version 5 the key filter has the extents too, and is three quarters of the memory.
  return TableMemory.of(hasOnlyExtents(table) ? { ...parts, keyFilter: undefined } : parts, name)
}
