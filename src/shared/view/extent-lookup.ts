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
 *
 * A lookup spends most of its time waiting for memory. So a batch asks a source in three passes:
 * where each row should be, a load from each of these places, and then the rows. The processor
 * waits for all loads of the second pass at once.
 */
import { hasPrefix, KeyBuilder } from '../../codec/keys.ts'
import { touchExtent } from '../../codec/table/extent-block.ts'
import type { Memtable } from '../memtable/memtable.ts'
import { SearchKey } from '../memtable/row-nodes.ts'
import { type ColdRead, misses } from '../tables/cold-read.ts'
import {
  FOUND,
  NOT_HERE,
  type OffsetLookup,
  type Outcome,
  UNCLEAR,
} from '../tables/offset-lookup.ts'
import type { TableHandle } from '../tables/table-handle.ts'
import { descendLanes } from './lane-descent.ts'
import { findTable, type OpenTables } from './open-tables.ts'

const TWO_32 = 4294967296
/** Scratch; lookups never nest. */
const after = new SearchKey()
const keys = new KeyBuilder()
/** Never read. Writing here keeps the compiler from dropping the loads ahead. */
const touched = new Int32Array(1)

/** @param memtables newest first */
export function extentInMemtables(
  memtables: readonly Memtable[],
  lookup: OffsetLookup,
  sequence: number,
): Outcome {
  for (const memtable of memtables) {
    if (memtable.rowCount === 0) continue
    const { place } = lookup
    const list = place.listIn(memtable)
    if (list === 0) continue
    // The processor waits for the list and for its block at once.
    touched[0] = memtable.arena.atomics[place.topBlock]
    place.topBlock = memtable.topBlock(list)
    lookup.near = memtable.indexedBefore(list, after.setNumber(lookup.offset + 1))
    touched[0] = memtable.nodes.touch(lookup.near)
    const outcome = extentInMemtable(memtable, lookup, sequence)
    if (outcome !== NOT_HERE) return outcome
  }
  return NOT_HERE
}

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

/** Asks a memtable for lookups that the newer sources did not have, and sets their outcomes. */
export function extentsInMemtable(
  memtable: Memtable,
  lookups: readonly OffsetLookup[],
  sequence: number,
): void {
  touched[0] = descendLanes(memtable, lookups)
  for (const lookup of lookups) lookup.outcome = extentInMemtable(memtable, lookup, sequence)
}

/** As extentsInMemtable(), for one of OpenTables.runs. @throws ColdRead */
export function extentsInRun(
  run: readonly TableHandle[],
  lookups: readonly OffsetLookup[],
  sequence: number,
): void {
  for (const lookup of lookups) aimInRun(run, lookup)
  let loaded = 0
  for (const { block } of lookups) if (block !== undefined) loaded ^= block.bytes[block.start]
  for (const { block, offset } of lookups) {
    if (block !== undefined) loaded ^= touchExtent(block, offset)
  }
  touched[0] = loaded
  for (const lookup of lookups) lookup.outcome = extentInRun(run, lookup, sequence)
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

function extentInMemtable(memtable: Memtable, lookup: OffsetLookup, sequence: number): Outcome {
  const { near } = lookup
  // The index may have missed a later extent, but an extent that holds the offset is the answer.
  if (near !== 0 && extentAt(memtable, near, lookup, sequence) === FOUND) return FOUND
  const list = lookup.place.listIn(memtable)
  const node = list === 0 ? 0 : memtable.seekBefore(list, after.setNumber(lookup.offset + 1))
  return node === 0 ? NOT_HERE : extentAt(memtable, node, lookup, sequence)
}

function extentAt(
  { nodes, arena }: Memtable,
  node: number,
  lookup: OffsetLookup,
  sequence: number,
): Outcome {
  if (nodes.isSuperseded(node) || nodes.sequenceOf(node) > sequence) return UNCLEAR
  const baseOffset = nodes.keyWord(node, 0) * TWO_32 + nodes.keyWord(node, 1)
  if (baseOffset > lookup.offset) return NOT_HERE
  if (nodes.isDelete(node)) return lookup.meetDelete(baseOffset)
  return lookup.meetExtent(baseOffset, arena.bytes, nodes.valueStart(node))
}
