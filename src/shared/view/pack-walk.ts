/**
 * Reads the extents that follow one in its pack, without a lookup for each, where pack-runs.ts has
 * found no run: in a paged table, and beside rows of newer sources.
 *
 * Invariant: a packed key has only one version in its table, so only a newer source can hide it.
 * A lookup of the pack's last offset asks each of those for its last row up to there
 * (offset-lookup.ts). If all of these rows lie before the walk, none of its extents is hidden.
 */
import { type LocatedExtent, locatedExtent, WalkedExtent } from '../../codec/located-extent.ts'
import { endOf } from '../../codec/table/pack.ts'
import { PackCursor } from '../../codec/table/pack-cursor.ts'
import type { ExtentSink } from '../../codec/table/pack-extents.ts'
import { formatUuidAt } from '../../codec/uuid.ts'
import type { TableSearch } from './table-search.ts'

/** Scratch; lookups never nest. */
const pack = new PackCursor()
const walked = new WalkedExtent()

/** The last offset of the pack in which a search has just found its extent; -1 without a pack. */
export function lastOffsetOfPack(search: TableSearch): number {
  if (!search.openPack(pack, Number.POSITIVE_INFINITY)) return -1
  const end = endOf(pack.view, pack.start, pack.rowCount - 1)
  pack.close()
  return end - 1
}

/** Gives the sink the extents that are certain. @param last has just run for `lastOffset` */
export function walkPack(
  last: TableSearch,
  lastOffset: number,
  sequence: number,
  sink: ExtentSink,
): void {
  if (!last.openPack(pack, sink.offset)) return
  let row = pack.rowsBefore(sink.offset)
  // After a replacement a newer table may have answered, whose pack has other bounds.
  const end = pack.rowsBefore(lastOffset + 1)
  let goesOn = row < end && pack.moveTo(row) && pack.baseOffset === sink.offset
  while (goesOn && row < end) {
    goesOn = pack.walkRow(row++, sequence, walked) && sink.add(locate(walked))
  }
  pack.close()
}

function locate(extent: WalkedExtent): LocatedExtent {
  return locatedExtent(
    formatUuidAt(extent.view, extent.idAt),
    extent.baseOffset,
    extent.lastOffset,
    extent.maxTimestamp,
    extent.position,
    extent.sizeBytes,
    extent.footerPosition,
    extent.objectSizeBytes,
  )
}
