/**
 * Chooses the runs of adjacent extents that become one. Retention removes only whole extents, so a
 * run spans a small part of its topic's limits.
 */
import { type Extent, type PartitionRoute, roomOf } from 'waymark'
import { writtenBy } from '../log/upload/uploads.ts'
import { MIB, WRITE_ROOM } from './parts.ts'

/** The most extents that one write replaces, with room to spare for its new object. */
export const REPLACED_MAX: number = Math.floor(WRITE_ROOM / roomOf({ replacedExtents: 1 })) - 1
/** A fetch reads whole extents. */
const RUN_BYTES_MAX = 2 * MIB
const WINDOW_MS_MAX = 86_400_000
const PARTS_OF_RETENTION = 8
const NONE: readonly Extent[] = []

/** A limit of -1 does not apply. */
export interface Topic {
  readonly topicId: string
  readonly retentionMs: number
  readonly retentionBytes: number
  /** When maintain() was called with these limits. */
  readonly givenAtMs: number
}

/** A partition in one round, after its retention. */
export interface MaintainedLog {
  readonly route: PartitionRoute
  readonly topic: Topic
  readonly startOffset: number
  readonly nextOffset: number
  readonly firstOffset: number | undefined
  /** One of its runs was not replaced. */
  hasFailed: boolean
}

/** Other writers give records without a timestamp the time 0. Those count from their upload. */
export function timeOf({ maxTimestamp, objectId }: Extent): number {
  return maxTimestamp > 0 ? maxTimestamp : writtenBy(objectId)
}

export function bytesOf(ranges: readonly { readonly sizeBytes: number }[]): number {
  return ranges.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

export class Runs {
  /** The run that the next extent may join. */
  open: Extent[] = []
  #openBytes = 0
  readonly #bytesMax: number
  readonly #windowMs: number

  constructor({ retentionMs, retentionBytes }: Topic) {
    const partOf = (limit: number, most: number): number =>
      limit < 0 ? most : Math.min(most, Math.max(1, limit / PARTS_OF_RETENTION))
    this.#bytesMax = partOf(retentionBytes, RUN_BYTES_MAX)
    this.#windowMs = partOf(retentionMs, WINDOW_MS_MAX)
  }

  /** The extent of startAt() has no batches for its offsets, and so is never merged. */
  isSmall({ sizeBytes }: Extent): boolean {
    return sizeBytes > 0 && sizeBytes < this.#bytesMax / 4
  }

  /** Takes a log's next extent. @returns the run that has ended before it, which may be empty */
  next(extent: Extent, isWanted: boolean): readonly Extent[] {
    let ended = NONE
    if (this.open.length > 0 && !(isWanted && this.#fits(extent))) {
      ended = this.open
      this.open = []
      this.#openBytes = 0
    }
    if (isWanted) {
      this.open.push(extent)
      this.#openBytes += extent.sizeBytes
    }
    return ended
  }

  /**
   * The part of the open run that is worth merging at the end of a log. An extent waits until half
   * its size has followed, so a quiet log is not copied again for each new batch.
   */
  dueAtEnd(): readonly Extent[] {
    let laterBytes = this.#openBytes
    for (const [i, { sizeBytes }] of this.open.entries()) {
      laterBytes -= sizeBytes
      if (sizeBytes <= 2 * laterBytes) return this.open.slice(i)
    }
    return NONE
  }

  /** The windows are fixed, because a merged extent does not tell the time of its oldest record. */
  #fits(extent: Extent): boolean {
    const { open } = this
    const windowOf = (one: Extent): number => Math.floor(timeOf(one) / this.#windowMs)
    return (
      open[open.length - 1].lastOffset + 1 === extent.baseOffset &&
      windowOf(extent) <= windowOf(open[0]) &&
      this.#openBytes + extent.sizeBytes <= this.#bytesMax &&
      open.length < REPLACED_MAX
    )
  }
}
