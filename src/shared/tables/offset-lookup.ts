/**
 * One lookup of an offset on its way through memtables and tables (view/extent-lookup.ts). It names
 * their memory, so it is good only as long as that is, and nobody keeps it.
 */
import { type ExtentBytes, lastOffsetAt } from '../../codec/located-extent.ts'
import type { BlockBytes } from '../../codec/table/block-cursor.ts'
import type { ExtentsPlace } from '../memtable/extents-place.ts'

/** The lookup goes on to the next source. */
export const NOT_HERE = 0
/** Only a scan that merges the sources can tell. */
export const UNCLEAR = 1
export const FOUND = 2
export type Outcome = typeof NOT_HERE | typeof UNCLEAR | typeof FOUND

const NO_BYTES: Uint8Array = new Uint8Array(0)

export class OffsetLookup implements ExtentBytes {
  readonly place: ExtentsPlace
  readonly offset: number
  /** The position in its batch. */
  readonly row: number
  /** Kept up to date only in a batch. */
  outcome: Outcome = NOT_HERE
  /**
   * The base offset of the last deleted extent that the lookup has met, or -1. Older sources may
   * still have the extents up to there; later ones are not deleted.
   */
  deletedAt = -1

  /** Where the search of a source goes on: a node of a memtable, or a table of a level. */
  near = 0
  /** On the way to that node, the block of the skip list (view/lane-descent.ts). */
  laneBlock = 0
  /** The block of the table `near` that should have the extent; undefined when no block may. */
  block: BlockBytes | undefined = undefined
  blockNumber = 0
  /** Whether that table has extents at or before the offset: then it mostly has the answer. */
  isLikely = false

  /** The extent, when it is FOUND. */
  bytes: Uint8Array = NO_BYTES
  valueStart = 0
  baseOffset = 0

  constructor(place: ExtentsPlace, offset: number, row = 0) {
    this.place = place
    this.offset = offset
    this.row = row
  }

  /** A source's last row at or before the offset is this extent. */
  meetExtent(baseOffset: number, bytes: Uint8Array, valueStart: number): Outcome {
    if (lastOffsetAt(bytes, valueStart) < this.offset) return NOT_HERE
    if (baseOffset <= this.deletedAt) return UNCLEAR
    this.bytes = bytes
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
