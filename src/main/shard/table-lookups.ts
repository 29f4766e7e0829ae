/**
 * Lookups of offsets in tables on the calling thread, in the blocks that the cache has, or with
 * a reach that allows it in local files too. A lookup ends with its extent, with a miss (miss.ts),
 * or with neither if only a scan that merges the sources can tell.
 *
 * They take the steps of view/direct-lookups.ts. A single one loads its guessed line and row at
 * once, and so waits for memory once. A batch goes in passes over the rows of all shards. A pass
 * that only loads is so short that the processor waits for all its cache misses together.
 */

import type { ExtentLocation } from '../../api.ts'
import { foundExtent } from '../../codec/found-extent.ts'
import type { ExtentsPlace } from '../../shared/memtable/extents-place.ts'
import type { BlockCacheReader } from '../../shared/tables/block-cache.ts'
import { HOLDS_KEPT } from '../../shared/tables/frames.ts'
import { FOUND } from '../../shared/tables/offset-lookup.ts'
import {
  AIMED,
  aim,
  begin,
  expectRow,
  GOES_ON,
  lonePackOf,
  missedBlockOf,
  missedTableOf,
  NEEDS_SEARCH,
  NOT_CACHED,
  renumber,
  seek,
  TAKEN,
  take,
} from '../../shared/view/direct-lookups.ts'
import { type BatchShard, type LookupBatch, WINDOW } from '../../shared/view/lookup-batch.ts'
import { OpenTables } from '../../shared/view/open-tables.ts'
import { TableSearch } from '../../shared/view/table-search.ts'
import { type CachedBlocks, missOf, type Reach } from './cached-blocks.ts'
import { Miss, MissedBlock, MissedPack, NEEDS_WORKER } from './miss.ts'
import type { LoadedBlock } from './pending-loads.ts'

export interface CachedShard extends BatchShard {
  readonly blocks: CachedBlocks
  /** How many rows were answered from files. */
  inFiles: number
}

type Batch = LookupBatch<CachedShard>
/** By row. */
type Misses = (Miss | undefined)[]

/** Scratch; lookups never nest. The rows of the batch that need a search. */
const left = new Int32Array(WINDOW)
let leftCount = 0
/** Never read. Writing here keeps the compiler from dropping the loads ahead. */
const touched = new Float64Array(1)

/** @param deletedAt what the memtables have told */
export function extentInCachedTables(
  tables: OpenTables,
  blocks: CachedBlocks,
  reach: Reach,
  place: ExtentsPlace,
  offset: number,
  sequence: number,
  deletedAt: number,
): ExtentLocation | Miss | undefined {
  if (tables === OpenTables.EMPTY) return undefined
  const { cache } = blocks
  const { frames } = cache
  begin(0, offset, deletedAt)
  let step: number = GOES_ON
  while (step === GOES_ON) {
    step = aim(0, tables, place, frames)
    if (step !== AIMED) break
    frames.loadExpected()
    step = seek(0, tables, cache, 0) ? take(0, place, frames, sequence) : NEEDS_SEARCH
  }
  cache.end()
  if (step === TAKEN) {
    blocks.noteHit()
    return foundExtent()
  }
  const next =
    step === NOT_CACHED ? meetMiss(0, tables, blocks, reach, place, offset, sequence) : step
  if (next instanceof Miss) return next
  if (next === TAKEN) return foundExtent()
  return searchOne(tables, blocks, reach, place, offset, sequence, deletedAt)
}

const isOutsideCache = ({ bytes }: LoadedBlock): boolean => bytes !== undefined

/** Goes on after aim() has said NOT_CACHED. @returns a miss, TAKEN or NEEDS_SEARCH */
function meetMiss(
  at: number,
  tables: OpenTables,
  blocks: CachedBlocks,
  reach: Reach,
  { trail }: ExtentsPlace,
  offset: number,
  sequence: number,
): Miss | number {
  if (reach.loaded.some(isOutsideCache)) return NEEDS_SEARCH
  const memory = missedTableOf(at, tables)
  const block = missedBlockOf(at)
  const pack = lonePackOf(at, tables, sequence)
  if (pack < 0 || blocks.packs.shouldCache(memory, pack, trail, offset)) {
    return reach.readsFiles ? NEEDS_SEARCH : new MissedBlock(memory, block, memory.placeOf(block))
  }
  const miss = new MissedPack(memory, pack, offset, trail)
  if (!reach.readsFiles) return miss
  return blocks.readPack(miss) ? TAKEN : NEEDS_SEARCH
}

/** Apart from its caller, whose variables would else be kept in a context for the closure. */
const searchOne: typeof extentInCachedTables = (tables, blocks, reach, ...query) =>
  searchCached(blocks, reach, () => new TableSearch(tables, ...query).find())

/** Answers the open rows of a batch that cached blocks have, and notes the misses of others. */
export function extentsInCachedTables(batch: Batch, misses: Misses): void {
  leftCount = 0
  beginAll(batch)
  while (batch.openCount > 0) askNextTables(batch, misses)
  for (let at = 0; at < leftCount; at++) searchRow(batch, left[at], misses)
}

/** Also loads the trails. */
function beginAll({ open, openCount, places, offsets, deletedAt }: Batch): void {
  let loaded = 0
  for (let at = 0; at < openCount; at++) {
    const row = open[at]
    const { trail } = places[row]
    loaded += trail[0] + trail[trail.length >> 1] + trail[trail.length - 1]
    begin(at, offsets[row], deletedAt[row])
  }
  touched[0] = loaded
}

/** Asks one table for each open row, and keeps those open that go on. */
function askNextTables(batch: Batch, misses: Misses): void {
  const caches = aimAll(batch, misses)
  const count = batch.openCount
  batch.openCount = 0
  loadExpected(caches)
  for (let from = 0; from < count; from += HOLDS_KEPT) {
    const to = Math.min(from + HOLDS_KEPT, count)
    seekAll(batch, from, to)
    loadExpected(caches)
    answerAll(batch, from, to)
  }
  for (const cache of caches) cache.end()
}

/** Keeps the rows open that have their block in the cache. @returns the caches that they use */
function aimAll(batch: Batch, misses: Misses): BlockCacheReader[] {
  const caches: BlockCacheReader[] = []
  const { open, openCount, shards, shardOf, places } = batch
  let count = 0
  for (let at = 0; at < openCount; at++) {
    const row = open[at]
    const { tables, blocks } = shards[shardOf[row]]
    if (tables === OpenTables.EMPTY) continue
    if (count !== at) renumber(at, count)
    const { cache } = blocks
    const outcome = aim(count, tables, places[row], cache.frames)
    if (outcome !== AIMED) {
      if (outcome === NOT_CACHED) missRow(batch, count, row, misses)
      else left[leftCount++] = row
      continue
    }
    open[count++] = row
    if (!caches.includes(cache)) caches.push(cache)
  }
  batch.openCount = count
  return caches
}

function missRow(batch: Batch, at: number, row: number, misses: Misses): void {
  const shard = batch.shards[batch.shardOf[row]]
  const { tables, blocks, sequence } = shard
  const place = batch.places[row]
  const next = meetMiss(at, tables, blocks, blocks.reach, place, batch.offsets[row], sequence)
  if (next instanceof Miss) misses[row] = next
  else if (next === NEEDS_SEARCH) left[leftCount++] = row
  else {
    batch.takeFound(row)
    shard.inFiles++
  }
}

function loadExpected(caches: readonly BlockCacheReader[]): void {
  for (const { frames } of caches) frames.loadExpected()
}

function seekAll({ open, shards, shardOf }: Batch, from: number, to: number): void {
  for (let at = from; at < to; at++) {
    const { tables, blocks } = shards[shardOf[open[at]]]
    if (seek(at, tables, blocks.cache, at - from)) expectRow(at, blocks.cache.frames)
  }
}

function answerAll(batch: Batch, from: number, to: number): void {
  const { open, shards, shardOf, places } = batch
  for (let at = from; at < to; at++) {
    const row = open[at]
    const { blocks, sequence } = shards[shardOf[row]]
    const { frames } = blocks.cache
    const step = take(at, places[row], frames, sequence)
    if (step === TAKEN) batch.takeFound(row)
    else if (step === NEEDS_SEARCH) left[leftCount++] = row
    else {
      renumber(at, batch.openCount)
      open[batch.openCount++] = row
    }
  }
}

function searchRow(batch: Batch, row: number, misses: Misses): void {
  const shard = batch.shards[batch.shardOf[row]]
  const { tables, blocks, sequence } = shard
  const { fileReads } = blocks
  const found = searchCached(blocks, blocks.reach, () => {
    const search = new TableSearch(
      tables,
      batch.places[row],
      batch.offsets[row],
      sequence,
      batch.deletedAt[row],
    )
    if (search.run() !== FOUND) return undefined
    batch.takeFound(row)
    return true
  })
  if (found instanceof Miss) misses[row] = found
  else if (found && blocks.fileReads !== fileReads) shard.inFiles++
}

/** @param search its blocks are good until it returns */
function searchCached<T>(blocks: CachedBlocks, reach: Reach, search: () => T): T | Miss {
  if (!blocks.isWorthTrying(reach)) return NEEDS_WORKER
  let isAnswered: boolean | undefined = true
  blocks.begin(reach)
  try {
    return search()
  } catch (error) {
    const miss = missOf(error, reach)
    isAnswered = miss === NEEDS_WORKER ? false : undefined
    return miss
  } finally {
    blocks.end(isAnswered)
  }
}
