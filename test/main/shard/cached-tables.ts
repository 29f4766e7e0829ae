/** Tables in a real block cache, as the calling thread and as the worker read them. */

import { ByteWriter } from '../../../src/codec/bytes.ts'
import { KeyBuilder, putU32be, TP_BYTES } from '../../../src/codec/keys.ts'
import type { LocatedExtent } from '../../../src/codec/located-extent.ts'
import { encodeExtent } from '../../../src/codec/rows.ts'
import {
  decodeStoredBlock,
  readTop,
  type TableSource,
} from '../../../src/codec/table/table-reader.ts'
import { formatUuid } from '../../../src/codec/uuid.ts'
import { BlockLoader } from '../../../src/main/shard/block-loader.ts'
import { CachedBlocks } from '../../../src/main/shard/cached-blocks.ts'
import { Miss } from '../../../src/main/shard/miss.ts'
import {
  type CachedShard,
  extentInCachedTables,
  extentsInCachedTables,
} from '../../../src/main/shard/table-lookups.ts'
import type { ExtentsPlace } from '../../../src/shared/memtable/extents-place.ts'
import { BlockCache, BlockCacheReader } from '../../../src/shared/tables/block-cache.ts'
import { FRAME_BYTES, Frames } from '../../../src/shared/tables/frames.ts'
import { TableFiles } from '../../../src/shared/tables/table-files.ts'
import { type BlockSource, TableHandle } from '../../../src/shared/tables/table-handle.ts'
import { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import { LookupBatch } from '../../../src/shared/view/lookup-batch.ts'
import { OpenTables } from '../../../src/shared/view/open-tables.ts'
import { type Layout, tableFileOf, tablesOf } from '../../support/rows/tables.ts'
import type { Version } from '../../support/rows/versions.ts'

const keys = new KeyBuilder()

/** @param differsAt the byte in which the names of topics differ */
export function tpOf(topic: number, partition: number, differsAt = 0): Uint8Array {
  const tp = new Uint8Array(TP_BYTES).fill(7)
  tp[differsAt] = topic
  putU32be(tp, 16, partition)
  return tp
}

/** The object's id tells the sequence, so no two versions have the same answer. */
export function extentRow(
  tp: Uint8Array,
  baseOffset: number,
  lastOffset: number,
  sequence: number,
): { row: Version; extent: LocatedExtent } {
  const objectId = new Uint8Array(16)
  putU32be(objectId, 0, sequence)
  const numbers = {
    lastOffset,
    maxTimestamp: 1.7e12,
    position: 0,
    sizeBytes: 4000,
    footerPosition: 4000,
    objectSizeBytes: 5000,
  }
  const value = encodeExtent(new ByteWriter(), {
    ...numbers,
    objectId,
    logBytes: 1e6,
    logExtents: 200,
  }).slice()
  return {
    row: { ...deleteRow(tp, baseOffset, sequence), isDelete: false, value },
    extent: { ...numbers, baseOffset, objectId: formatUuid(objectId) },
  }
}

export function deleteRow(tp: Uint8Array, baseOffset: number, sequence: number): Version {
  const key = keys.extent(tp, baseOffset).slice()
  return { key, sequence, isDelete: true, value: new Uint8Array(0) }
}

export interface CachedTable {
  readonly versions: readonly Version[]
  readonly source: TableSource
  readonly here: TableHandle
  readonly onWorker: TableHandle
}

export interface Query {
  readonly shard: CachedTables
  readonly place: ExtentsPlace
  readonly offset: number
  readonly deletedAt?: number
}

export class CachedTables implements CachedShard {
  readonly memtables = []
  inFiles = 0
  readonly cache: BlockCache
  readonly blocks: CachedBlocks
  tables: OpenTables = OpenTables.EMPTY
  tablesOnWorker: OpenTables = OpenTables.EMPTY
  sequence: number = Number.MAX_SAFE_INTEGER
  /** The blocks and pages that the worker has asked for. */
  workerReads = 0

  constructor(frames: number) {
    const memory = Frames.create((frames + 2) * (FRAME_BYTES + 100))
    this.cache = new BlockCache(memory)
    this.blocks = new CachedBlocks(
      new BlockCacheReader(memory),
      new TableFiles(''),
      { opened() {}, wholeRoomBytes: Number.POSITIVE_INFINITY },
      new BlockLoader(),
    )
  }

  newTable(
    versions: readonly Version[],
    level: number,
    blockBytes: number,
    layout: Layout = {},
  ): CachedTable {
    const { description, source } = tableFileOf(versions, { ...layout, level, blockBytes })
    const fromFile: BlockSource = {
      memoryOf: () => this.setForm(table, 'whole') as TableMemory,
      isCached: (memory, number) => this.cache.has(memory, number),
      block: (handle, memory, number) => {
        this.workerReads++
        const cached = this.cache.get(memory, number)
        if (cached !== undefined) return cached
        const { offset, storedBytes, rawBytes } = handle.indexOf(memory).placeOf(number)
        const raw = decodeStoredBlock(source.read(offset, storedBytes), rawBytes, { file: 'table' })
        return this.cache.put(memory, number, raw)
      },
    }
    const here = new TableHandle(description, this.blocks)
    const table = { versions, source, here, onWorker: new TableHandle(description, fromFile) }
    this.setForm(table, 'whole')
    return table
  }

  /** Gives a table new memory, without cached blocks. */
  setForm(table: CachedTable, form: 'whole' | 'paged' | 'none'): TableMemory | undefined {
    if (table.here.memory !== undefined) this.cache.forget(table.here.memory)
    let memory: TableMemory | undefined
    if (form === 'whole') memory = TableMemory.open(table.source, 'table')
    if (form === 'paged') memory = TableMemory.of(readTop(table.source, 'table'), 'table')
    table.here.memory = memory
    table.onWorker.memory = memory
    return memory
  }

  /** @param tables in the order of a manifest */
  install(tables: readonly CachedTable[]): void {
    this.tables = tablesOf(tables.map(({ here }) => here))
    this.tablesOnWorker = tablesOf(tables.map(({ onWorker }) => onWorker))
  }

  /** Reads all blocks into the cache. */
  warm(): void {
    for (const table of this.tablesOnWorker.all) {
      const memory = table.open()
      for (let block = 0; block < memory.blockCount; block++) {
        this.cache.beginRequest()
        table.block(memory, block)
      }
    }
  }
}

export function findOne({
  shard,
  place,
  offset,
  deletedAt = -1,
}: Query): LocatedExtent | undefined {
  const { tables, blocks, sequence } = shard
  const found = extentInCachedTables(
    tables,
    blocks,
    blocks.reach,
    place,
    offset,
    sequence,
    deletedAt,
  )
  return found instanceof Miss ? undefined : found
}

/** @param queries at most a window */
export function findBatch(queries: readonly Query[]): (LocatedExtent | undefined)[] {
  const batch = new LookupBatch<CachedShard>(queries.length)
  const found: (LocatedExtent | undefined)[] = queries.map(() => undefined)
  batch.answerAs(found)
  for (const [row, { shard, place, offset, deletedAt = -1 }] of queries.entries()) {
    if (!batch.shards.includes(shard)) batch.shards.push(shard)
    batch.set(row, batch.shards.indexOf(shard), place, offset)
    batch.deletedAt[row] = deletedAt
    batch.open[batch.openCount++] = row
  }
  extentsInCachedTables(batch, [])
  return found
}

/** Shows `see` each load from the bytes of a shard's cache, and gives the reader what it returns. */
export function watchLoads(
  { blocks }: CachedTables,
  see: (address: number, value: number) => number,
): void {
  const { frames } = blocks.cache
  const bytes = new Proxy(frames.bytes, {
    get(target, name) {
      const value = Reflect.get(target, name)
      if (typeof value === 'function') return value.bind(target)
      return typeof name === 'string' && /^\d/.test(name) ? see(Number(name), value) : value
    },
  })
  const view = new Proxy(frames.view, {
    get(target, name) {
      const value = Reflect.get(target, name)
      if (typeof value !== 'function') return value
      return (at: number, isLittle?: boolean) => see(at, value.call(target, at, isLittle))
    },
  })
  Object.assign(frames, { bytes, view })
}
