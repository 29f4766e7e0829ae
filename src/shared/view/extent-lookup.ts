/**
 * Finds the extent that holds an offset, without merging the sources: each is asked for its last
 * row at or before the offset, the newest source first.
 *
 *  - An extent that holds the offset is the answer. Extents of a partition never overlap, and a
 *    write that replaces extents covers their offsets in the same batch.
 *  - After an extent that ends before the offset, the next source is asked.
 *  - After a delete, too; but then an older source may only answer with a later extent. For
 *    example, retention deletes extents 0 to 9, which leaves deletes in the memtable. A lookup of
 *    extent 12 finds the delete of 9 there, and then extent 12 in a table.
 *  - UNCLEAR: a key with several versions, or a row above the sequence, needs a merging scan.
 *
 * After a miss in a table that may well not have the extent, a worker asks the older ones too, so
 * that their blocks are fetched side by side.
 */
import { hasPrefix, KeyBuilder } from '../../codec/keys.ts'
import { touchExtent } from '../../codec/table/extent-block.ts'
import { type ColdRead, misses } from '../tables/cold-read.ts'
import { NOT_HERE, type OffsetLookup, type Outcome } from '../tables/offset-lookup.ts'
import type { TableHandle } from '../tables/table-handle.ts'
import { findTable, type OpenTables } from './open-tables.ts'

/** Scratch; lookups never nest. */
const keys = new KeyBuilder()
/** Never read. Writing here keeps the compiler from dropping the loads ahead. */
const touched = new Int32Array(1)

/** To be called after extentInMemtables(). @throws ColdRead */
export function extentInTables(
  { runs }: OpenTables,
  lookup: OffsetLookup,
  sequence: number,
): Outcome {
  let cold: ColdRead | undefined
  let outcome: Outcome = NOT_HERE
  for (let at = 0; at < runs.length && outcome === NOT_HERE; at++) {
    try {
      aimInRun(runs[at], lookup)
      if (lookup.block !== undefined) touched[0] = touchExtent(lookup.block, lookup.offset)
      outcome = extentInRun(runs[at], lookup, sequence)
    } catch (error) {
      cold = misses.note(error, cold)
      if (lookup.isLikely) break
    }
  }
  if (cold !== undefined) throw cold
  return outcome
}

function aimInRun(run: readonly TableHandle[], lookup: OffsetLookup): void {
  const at = run.length === 1 ? 0 : findTable(run, keys.extent(lookup.place.tp, lookup.offset))
  lookup.near = Math.min(at, run.length - 1)
  run[lookup.near].aim(lookup)
}

function extentInRun(run: readonly TableHandle[], lookup: OffsetLookup, sequence: number): Outcome {
  const { near } = lookup
  const outcome = run[near].findExtent(lookup, sequence)
  if (outcome !== NOT_HERE || near === 0) return outcome
  // The extent's key has its base offset, so it may be the last key of the table before.
  if (!hasPrefix(run[near - 1].description.greatestKey, keys.extentPrefix(lookup.place.tp))) {
    return NOT_HERE
  }
  run[near - 1].aim(lookup)
  return run[near - 1].findExtent(lookup, sequence)
}
