/** Lookups of offsets in tables on the calling thread, in the blocks that the cache has. */
import type { ExtentLocation } from '../../api.ts'
import { locateExtent } from '../../codec/located-extent.ts'
import type { ExtentsPlace } from '../../shared/memtable/extents-place.ts'
import { ColdRead } from '../../shared/tables/cold-read.ts'
import { FOUND, OffsetLookup } from '../../shared/tables/offset-lookup.ts'
import { extentInTables } from '../../shared/view/extent-lookup.ts'
import type { BatchShard, LookupBatch } from '../../shared/view/lookup-batch.ts'
import { OpenTables } from '../../shared/view/open-tables.ts'
import type { CachedBlocks } from './cached-blocks.ts'

export interface CachedShard extends BatchShard {
  readonly blocks: CachedBlocks
}

/** @param deletedAt what the memtables have told: see OffsetLookup */
export function extentInCachedTables(
  tables: OpenTables,
  blocks: CachedBlocks,
  place: ExtentsPlace,
  offset: number,
  sequence: number,
  deletedAt: number,
): ExtentLocation | undefined {
  const lookup = new OffsetLookup(place, offset, deletedAt)
  return inCachedTables(tables, blocks, lookup, sequence, locationOf)
}

const locationOf = ({ view, valueStart, baseOffset }: OffsetLookup): ExtentLocation =>
  locateExtent(view, valueStart, baseOffset)

/** Answers the open rows of a batch that cached blocks have. */
export function extentsInCachedTables(batch: LookupBatch<CachedShard>): void {
  for (let at = 0; at < batch.openCount; at++) {
    const row = batch.open[at]
    const { tables, blocks, sequence } = batch.shards[batch.shardOf[row]]
    const lookup = new OffsetLookup(batch.places[row], batch.offsets[row], batch.deletedAt[row])
    inCachedTables(tables, blocks, lookup, sequence, ({ baseOffset, view, valueStart }) =>
      batch.meetHolder(row, baseOffset, view, valueStart),
    )
  }
}

/** @param onFound the extent's bytes are good until it returns */
function inCachedTables<T>(
  tables: OpenTables,
  blocks: CachedBlocks,
  lookup: OffsetLookup,
  sequence: number,
  onFound: (lookup: OffsetLookup) => T,
): T | undefined {
  if (tables === OpenTables.EMPTY || !blocks.isWorthTrying) return undefined
  let isCold = false
  blocks.begin(false)
  try {
    return extentInTables(tables, lookup, sequence) === FOUND ? onFound(lookup) : undefined
  } catch (error) {
    // The read that follows meets the same error, and deals with it.
    isCold = error instanceof ColdRead
    return undefined
  } finally {
    blocks.end(!isCold)
  }
}
