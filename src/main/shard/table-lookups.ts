/**
 * Lookups of offsets in tables on the calling thread, in the blocks that the cache has. A lookup
 * that fails here is left to a read, which meets the same error and deals with it.
 *
 * They take the steps of view/direct-lookups.ts. A single one loads its guessed line and row at
 * once, and so waits for memory once. A batch goes in passes over the rows of all shards. A pass
 * that only loads is so short that the processor waits for all its cache misses together.
 */
import type { ExtentLocation } from '../../api.ts'
import { locateExtent } from '../../codec/located-extent.ts'
import type { ExtentsPlace } from '../../shared/memtable/extents-place.ts'
import { HOLDS_KEPT } from '../../shared/tables/block-cache.ts'
import { ColdRead } from '../../shared/tables/cold-read.ts'
import { FOUND } from '../../shared/tables/offset-lookup.ts'
import {
  AIMED,
  addresses,
  aim,
  baseOffsets,
  guessRowStart,
  NEEDS_SEARCH,
  offsets,
  ROW_BYTES,
  seek,
  valueAt,
} from '../../shared/view/direct-lookups.ts'
import { type BatchShard, type LookupBatch, WINDOW } from '../../shared/view/lookup-batch.ts'
import { OpenTables } from '../../shared/view/open-tables.ts'
import { TableSearch } from '../../shared/view/table-search.ts'
import type { CachedBlocks } from './cached-blocks.ts'

export interface CachedShard extends BatchShard {
  readonly blocks: CachedBlocks
}

type Batch = LookupBatch<CachedShard>

/** Scratch; lookups never nest. The rows of the batch that need a search. */
const left = new Int32Array(WINDOW)
let leftCount = 0
/** Never read. Writing here keeps the compiler from dropping the loads ahead. */
const touched = new Float64Array(1)

/** @param deletedAt what the memtables have told */
export function extentInCachedTables(
  tables: OpenTables,
  blocks: CachedBlocks,
  place: ExtentsPlace,
  offset: number,
  sequence: number,
  deletedAt: number,
): ExtentLocation | undefined {
  if (tables === OpenTables.EMPTY) return undefined
  const { cache } = blocks
  const { frames } = cache
  offsets[0] = offset
  if (aim(0, tables, place, frames) === AIMED) {
    const { bytes } = frames
    const row = guessRowStart(0, frames)
    touched[0] = bytes[addresses[0]] ^ bytes[addresses[1]] ^ bytes[row] ^ bytes[row + ROW_BYTES]
    const isSought = seek(0, tables, cache, 0) && baseOffsets[0] > deletedAt
    const value = isSought ? valueAt(0, place, frames, sequence) : -1
    const found = value < 0 ? undefined : locateExtent(frames.view, value, baseOffsets[0])
    cache.end()
    if (found !== undefined) {
      blocks.noteHit()
      return found
    }
  }
  return searchOne(tables, blocks, place, offset, sequence, deletedAt)
}

/** Apart from its caller, whose variables would else be kept in a context for the closure. */
const searchOne: typeof extentInCachedTables = (tables, blocks, ...query) =>
  searchCached(blocks, () => new TableSearch(tables, ...query).find())

/** Answers the open rows of a batch that cached blocks have. */
export function extentsInCachedTables(batch: Batch): void {
  leftCount = 0
  loadTrails(batch)
  aimAll(batch)
  const count = batch.openCount
  load(batch, 0, count)
  for (let from = 0; from < count; from += HOLDS_KEPT) {
    const to = Math.min(from + HOLDS_KEPT, count)
    seekAll(batch, from, to)
    load(batch, from, to)
    answerAll(batch, from, to)
  }
  for (let at = 0; at < count; at++) batch.shards[batch.shardOf[batch.open[at]]].blocks.cache.end()
  for (let at = 0; at < leftCount; at++) searchRow(batch, left[at])
}

function loadTrails({ open, openCount, places }: Batch): void {
  let loaded = 0
  for (let at = 0; at < openCount; at++) {
    const { trail } = places[open[at]]
    loaded += trail[0] + trail[trail.length >> 1] + trail[trail.length - 1]
  }
  touched[0] = loaded
}

/** Keeps the rows open that have their block in the cache. */
function aimAll(batch: Batch): void {
  const { open, openCount, shards, shardOf, places } = batch
  let count = 0
  for (let at = 0; at < openCount; at++) {
    const row = open[at]
    const { tables, blocks } = shards[shardOf[row]]
    if (tables === OpenTables.EMPTY) continue
    offsets[count] = batch.offsets[row]
    const outcome = aim(count, tables, places[row], blocks.cache.frames)
    if (outcome === AIMED) open[count++] = row
    else if (outcome === NEEDS_SEARCH) left[leftCount++] = row
  }
  batch.openCount = count
}

function load({ open, shards, shardOf }: Batch, from: number, to: number): void {
  let loaded = 0
  for (let at = from; at < to; at++) {
    const { bytes } = shards[shardOf[open[at]]].blocks.cache.frames
    loaded ^= bytes[addresses[2 * at]] ^ bytes[addresses[2 * at + 1]]
  }
  touched[0] = loaded
}

function seekAll({ open, shards, shardOf }: Batch, from: number, to: number): void {
  for (let at = from; at < to; at++) {
    const { tables, blocks } = shards[shardOf[open[at]]]
    if (!seek(at, tables, blocks.cache, at - from)) baseOffsets[at] = -1
  }
}

function answerAll(batch: Batch, from: number, to: number): void {
  const { open, shards, shardOf, places } = batch
  for (let at = from; at < to; at++) {
    const row = open[at]
    const { blocks, sequence } = shards[shardOf[row]]
    const { frames } = blocks.cache
    const value = baseOffsets[at] < 0 ? -1 : valueAt(at, places[row], frames, sequence)
    if (value < 0) left[leftCount++] = row
    else batch.meetHolder(row, baseOffsets[at], frames.view, value)
  }
}

function searchRow(batch: Batch, row: number): void {
  const { tables, blocks, sequence } = batch.shards[batch.shardOf[row]]
  searchCached(blocks, () => {
    const search = new TableSearch(
      tables,
      batch.places[row],
      batch.offsets[row],
      sequence,
      batch.deletedAt[row],
    )
    if (search.run() === FOUND)
      batch.meetHolder(row, search.baseOffset, search.view, search.valueStart)
  })
}

/** @param search its blocks are good until it returns */
function searchCached<T>(blocks: CachedBlocks, search: () => T): T | undefined {
  if (!blocks.isWorthTrying) return undefined
  let isCold = false
  blocks.begin(false)
  try {
    return search()
  } catch (error) {
    isCold = error instanceof ColdRead
    return undefined
  } finally {
    blocks.end(!isCold)
  }
}
