/**
 * One lookup of an offset on its way through tables (view/extent-lookup.ts). It names
 * their memory, so it is good only as long as that is, and nobody keeps it.
 */
import { lastOffsetAt } from '../../codec/located-extent.ts'
import type { BlockBytes } from '../../codec/table/block-cursor.ts'
import type { ExtentsPlace } from '../memtable/extents-place.ts'

/** The lookup goes on to the next source. */
export const NOT_HERE = 0
/** Only a scan that merges the sources can tell. */
export const UNCLEAR = 1
export const FOUND = 2
export type Outcome = typeof NOT_HERE | typeof UNCLEAR | typeof FOUND

const NO_BYTES: DataView = new DataView(new ArrayBuffer(0))

export class OffsetLookup {
  readonly place: ExtentsPlace
  readonly offset: number
  /**
   * The base offset of the last deleted extent that the lookup has met, or -1. Older sources may
   * still have the extents up to there; later ones are not deleted.
   */
  deletedAt: number

  /** Where the search of a source goes on: a table of a level. */
  near = 0
  /** The block of the table `near` that should have the extent; undefined when no block may. */
  block: BlockBytes | undefined = undefined
  blockNumber = 0
  /** Whether that table has extents at or before the offset: then it mostly has the answer. */
  isLikely = false

  /** The extent, when it is FOUND. */
  view: DataView = NO_BYTES
  valueStart = 0
  baseOffset = 0

  constructor(place: ExtentsPlace, offset: number, deletedAt: number) {
    this.place = place
    this.offset = offset
    this.deletedAt = deletedAt
  }

  /** A source's last row at or before the offset is this extent. */
  meetExtent(baseOffset: number, view: DataView, valueStart: number): Outcome {
    if (lastOffsetAt(view, valueStart) < this.offset) return NOT_HERE
    if (baseOffset <= this.deletedAt) return UNCLEAR
    this.view = view
    this.valueStart = valueStart
    this.baseOffset = baseOffset
    return FOUND
  }

  /** A source's last row at or before the offset is a delete. */
  meetDelete(baseOffset: number): Outcome {
    if (baseOffset > this.deletedAt) this.deletedAt = baseOffset
    return NOT_HERE
  }
}
