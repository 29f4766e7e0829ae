/** Tables in memory, of blocks so small that versions of one key go on from block to block. */

import type { TableDescription } from '../../../src/codec/bucket/manifest.ts'
import { filterPrefixBytes } from '../../../src/codec/keys.ts'
import { wholeBlock } from '../../../src/codec/table/block-cursor.ts'
import { TableBuilder, type TableBuilderOptions } from '../../../src/codec/table/table-builder.ts'
import type { TableSource } from '../../../src/codec/table/table-reader.ts'
import { TableHandle } from '../../../src/shared/tables/table-handle.ts'
import { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import { OpenTables } from '../../../src/shared/view/open-tables.ts'
import { addRow } from '../../codec/table/add-row.ts'
import { TableReader } from '../../codec/table/table-reader.ts'
import type { Version } from './versions.ts'

const SHARD = '00000000-0000-4000-8000-000000000000'
let lastId = 0

export type Layout = Pick<TableBuilderOptions, 'version' | 'packRows'>

export const PLAIN: Layout = { version: 6 }
export const PACKED: Layout = { version: 7 }
/** Short logs reach the tiny packs. */
export const LAYOUTS: readonly Layout[] = [
  PLAIN,
  { version: 7, packRows: { min: 2, max: 6 } },
  PACKED,
]

export interface TableOptions extends Layout {
  blockBytes?: number
  level?: number
  timestampOf?: (key: Uint8Array, value: Uint8Array) => number | undefined
  /** Told of every block that is read. */
  onBlock?: (block: number, table: TableHandle) => void
}

/** @param versions sorted: keys ascending, of one key the newest first */
export function tableFileOf(
  versions: readonly Version[],
  options: TableOptions = {},
): { description: TableDescription; source: TableSource } {
  const { blockBytes = 100, level = 0, timestampOf = () => undefined } = options
  const builder = new TableBuilder({
    compression: 'lz4',
    blockBytes,
    version: options.version,
    packRows: options.packRows,
    prefixLength: filterPrefixBytes,
    timestampOf: (type, value, start, length) =>
      timestampOf(Uint8Array.of(type), new Uint8Array(value.buffer, start, length)),
  })
  for (const version of versions) addRow(builder, version)
  const { bytes, properties } = builder.finish()
  const source = {
    sizeBytes: bytes.length,
    read: (offset: number, length: number) => bytes.subarray(offset, offset + length),
  }
  const description: TableDescription = {
    shard: SHARD,
    epoch: 1,
    id: ++lastId,
    level,
    sizeBytes: bytes.length,
    checksum: '',
    rows: properties.rowCount,
    deletes: properties.deleteCount,
    smallestKey: properties.smallestKey,
    greatestKey: properties.greatestKey,
    smallestSequence: properties.smallestSequence,
    greatestSequence: properties.greatestSequence,
  }
  return { description, source }
}

/** A handle of tableFileOf(). */
export function tableOf(versions: readonly Version[], options: TableOptions = {}): TableHandle {
  const { description, source } = tableFileOf(versions, options)
  const { onBlock } = options
  const reader = TableReader.open(source, 'table')
  const memory = TableMemory.open(source, 'table')
  const handle = new TableHandle(description, {
    memoryOf: () => memory,
    isCached: ({ slots }, number) => slots[number] !== 0,
    block: (table, _memory, number) => {
      onBlock?.(number, table)
      return wholeBlock(reader.readBlock(number))
    },
  })
  handle.memory = memory
  return handle
}

/** @param handles by level; level 0 newest first, the others by key */
export function tablesOf(handles: readonly TableHandle[], lastSequence = Infinity): OpenTables {
  const byDescription = new Map(handles.map(handle => [handle.description, handle]))
  return OpenTables.of(
    [...byDescription.keys()],
    description => {
      const handle = byDescription.get(description)
      if (handle === undefined) throw new Error('a table without a handle')
      return handle
    },
    lastSequence,
  )
}

/** Versions of a level in up to `count` tables; those of one key stay together. */
export function levelOf(
  versions: readonly Version[],
  level: number,
  count: number,
  options: TableOptions = {},
): TableHandle[] {
  const each = Math.ceil(versions.length / count)
  const handles: TableHandle[] = []
  let part: Version[] = []
  for (const version of versions) {
    const last = part.at(-1)
    const isSameKey = last !== undefined && Buffer.compare(last.key, version.key) === 0
    if (part.length >= each && !isSameKey) {
      handles.push(tableOf(part, { ...options, level }))
      part = []
    }
    part.push(version)
  }
  if (part.length > 0) handles.push(tableOf(part, { ...options, level }))
  return handles
}
