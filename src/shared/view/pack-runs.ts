/**
 * Finds a run of extents by a table's directory of packs, without a block: those from an offset to
 * the end of their pack. Fetches and lists walk it, and only then need the pack's bytes.
 *
 * Invariants
 *  1. No newer source has a row from the pack's first offset to its last, and no row of its table
 *     is above the sequence. A packed key has one version in its table, so all rows are visible.
 *     In any doubt there is no run, and a TableSearch reads on.
 *  2. So a run stays true for its sequence, whatever flushes and compactions follow.
 */
import type { BlockBytes } from '../../codec/table/block-cursor.ts'
import { type ExtentSink, walkExtents } from '../../codec/table/pack-extents.ts'
import { expectPack, PACK_PARTS } from '../../codec/table/pack-lookups.ts'
import type { ExtentsPlace } from '../memtable/extents-place.ts'
import type { Memtable } from '../memtable/memtable.ts'
import type { Frames } from '../tables/frames.ts'
import type { TableHandle } from '../tables/table-handle.ts'
import type { TableMemory } from '../tables/table-memory.ts'
import {
  FIRST_STOP,
  knowsBlocks,
  lastDeletePassed,
  learnBlocks,
  noteLast,
  packFor,
  stopFor,
  TABLE,
  type Trail,
  trailOf,
} from './extent-trail.ts'
import { extentInMemtables } from './memtable-lookup.ts'
import type { OpenTables } from './open-tables.ts'

/** The bytes [start, end) are a pack. */
export type PackBytes = Pick<BlockBytes, 'view' | 'start' | 'end'>

export class PackRun {
  readonly table: TableHandle
  readonly memory: TableMemory
  /** Its number in the directory. */
  readonly pack: number
  readonly trail: Trail
  /** The offset for which it was found. */
  readonly offset: number
  /** A copy of the pack that the block loader has read. */
  loaded: PackBytes | undefined = undefined

  constructor(table: TableHandle, memory: TableMemory, pack: number, trail: Trail, offset: number) {
    this.table = table
    this.memory = memory
    this.pack = pack
    this.trail = trail
    this.offset = offset
  }

  get block(): number {
    return this.memory.packs.blockOf(this.pack)
  }

  /** The offset behind its last extent. */
  get endOffset(): number {
    return this.memory.packs.endOffsetOf(this.pack)
  }

  /** Loads the pack's head and first rows at once, if a frame has them. That needs no hold. */
  prefetch(frames: Frames): void {
    const { memory, pack, offset } = this
    const { packs } = memory
    const frame = memory.slots[this.block] - 1
    if (frame < 0) return
    const baseOffset = packs.baseOffsetOf(pack)
    const part = (PACK_PARTS * (offset - baseOffset)) / (this.endOffset - baseOffset)
    expectPack(frames, frames.startOf(frame) + packs.startOf(pack), packs.lengthOf(pack), part)
    frames.loadExpected()
  }

  inBlock({ view, start }: BlockBytes): PackBytes {
    const { packs } = this.memory
    const from = start + packs.startOf(this.pack)
    return { view, start: from, end: from + packs.lengthOf(this.pack) }
  }

  /** @returns false if the sink has got no extent, because the pack is damaged */
  walk({ view, start, end }: PackBytes, sink: ExtentSink): boolean {
    const last = walkExtents(view, start, end - start, sink)
    if (last === undefined) return false
    // A read that goes on in the next pack is no consumer that has come back.
    if (sink.offset < this.endOffset) noteLast(this.trail, last.baseOffset, last.lastOffset)
    return true
  }
}

/** Ask it when no memtable has the offset. */
export function findPackRun(
  memtables: readonly Memtable[],
  tables: OpenTables,
  place: ExtentsPlace,
  offset: number,
  sequence: number,
): PackRun | undefined {
  const trail = trailOf(place, tables)
  const stop = stopFor(trail, FIRST_STOP, offset)
  if (stop === trail.length) return undefined
  const table = tables.all[trail[stop + TABLE] | 0]
  const { memory } = table
  if (memory === undefined || memory.isPaged) return undefined
  if (!knowsBlocks(trail, stop, memory)) {
    learnBlocks(trail, stop, place.tp, memory)
    return findPackRun(memtables, tables, place, offset, sequence)
  }
  const pack = packFor(trail, stop, memory, offset)
  if (pack < 0 || table.description.greatestSequence > sequence) return undefined
  const baseOffset = memory.packs.baseOffsetOf(pack)
  const lastOffset = memory.packs.endOffsetOf(pack) - 1
  if (stopFor(trail, FIRST_STOP, lastOffset) !== stop) return undefined
  if (lastDeletePassed(trail, stop, lastOffset) >= baseOffset) return undefined
  const deletedAt = extentInMemtables(memtables, place, lastOffset, sequence)
  if (typeof deletedAt !== 'number' || deletedAt >= baseOffset) return undefined
  memory.markUsed()
  return new PackRun(table, memory, pack, trail, offset)
}
