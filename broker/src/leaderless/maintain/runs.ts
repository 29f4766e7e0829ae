/**
 * Chooses the runs of adjacent extents that become one. Retention removes only whole extents, so a
 * run spans a small part of its topic's limits.
 */
import { type Extent, type PartitionRoute, roomOf } from 'waymark'
import { inParts } from '../../base/write-room.ts'
import { writtenBy } from '../../log/upload/uploads.ts'
import { MIB, WRITE_ROOM } from '../parts.ts'

/** The most extents that one write replaces, with room to spare for its new object. */
export const REPLACED_MAX: number = Math.floor(WRITE_ROOM / roomOf({ replacedExtents: 1 })) - 1
/** A fetch reads whole extents. */
export const RUN_BYTES_MAX: number = 2 * MIB
/** A fetch of 1 MiB takes at most five GETs of such extents, so their merge would not repay. */
const LARGE_BYTES = 224 * 1024
const TINY_BYTES = 1024
const PERIOD_MS_MAX = 86_400_000
const PARTS_OF_RETENTION = 8

/** A limit of -1 does not apply. */
export interface Topic {
  readonly topicId: string
  readonly retentionMs: number
  readonly retentionBytes: number
  /** When maintain() was called with these limits. */
  readonly givenAtMs: number
}

/** A partition in one round. The round ends at `nextOffset`, so producers cannot keep it going. */
export interface MaintainedLog {
  readonly route: PartitionRoute
  readonly topic: Topic
  startOffset: number
  readonly nextOffset: number
  /** The base offset of the extent with `startOffset`, if retention has read it. */
  firstOffset: number | undefined
  /** The round does no further work in the log. */
  hasFailed: boolean
  /** The base offsets of the extents that the round could not copy. */
  unread: Set<number> | undefined
  /** So many of those are due to an outage. The others are lost or corrupt. */
  outageCount: number
}

/** Adjacent extents of a log. */
export interface Run {
  readonly log: MaintainedLog
  readonly extents: readonly Extent[]
}

interface Sized {
  readonly sizeBytes: number
}

/** Other writers give records without a timestamp the time 0. Those count from their upload. */
export function timeOf({ maxTimestamp, objectId }: Extent): number {
  return maxTimestamp > 0 ? maxTimestamp : writtenBy(objectId)
}

export function bytesOf(ranges: readonly Sized[]): number {
  return ranges.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

export function isSmall(sizeBytes: number, { retentionBytes }: Topic): boolean {
  return 4 * sizeBytes < partOf(retentionBytes, 4 * LARGE_BYTES)
}

/**
 * Splits a log's extents at gaps, and where a new period of time begins. The periods are fixed,
 * because a merged extent does not tell the time of its oldest record.
 */
export function runsOf(log: MaintainedLog, extents: readonly Extent[]): Run[] {
  const periodMs = partOf(log.topic.retentionMs, PERIOD_MS_MAX)
  const periodOf = (extent: Extent): number => Math.floor(timeOf(extent) / periodMs)
  const joins = (next: Extent, run: readonly Extent[]): boolean =>
    run[run.length - 1].lastOffset + 1 === next.baseOffset && periodOf(next) <= periodOf(run[0])
  return splitUnless(extents, joins).map(some => ({ log, extents: some }))
}

/**
 * The part of a run at the end of its log that is worth merging. An extent waits until four times
 * its size has followed, so a quiet log is not copied again for each new batch. Half its size is
 * enough if this copy is its last, or costs next to nothing.
 */
export function dueAtEnd({ log, extents }: Run): Run {
  let laterBytes = bytesOf(extents)
  const first = extents.findIndex(({ sizeBytes }) => {
    const isCheap = sizeBytes < TINY_BYTES || !isSmall(laterBytes, log.topic)
    laterBytes -= sizeBytes
    return laterBytes >= (isCheap ? sizeBytes / 2 : 4 * sizeBytes)
  })
  return { log, extents: first < 0 ? [] : extents.slice(first) }
}

/** Splits a run into those that may each become one extent. */
export function bounded({ log, extents }: Run, bytesMax: number): Run[] {
  return inEvenParts(extents, partOf(log.topic.retentionBytes, bytesMax))
    .flatMap(some => inParts(some, REPLACED_MAX, () => 1))
    .map(some => ({ log, extents: some }))
}

/** As inParts() by size, but it leaves no small rest, which would need a merge of its own. */
export function inEvenParts<T extends Sized>(items: readonly T[], bytesMax: number): T[][] {
  const allBytes = bytesOf(items)
  const largest = items.reduce((most, { sizeBytes }) => Math.max(most, sizeBytes), 0)
  if (allBytes <= bytesMax || 2 * largest > bytesMax) {
    return inParts(items, bytesMax, ({ sizeBytes }) => sizeBytes)
  }
  // A part exceeds its share by less than one item.
  const shareBytes = allBytes / Math.ceil(allBytes / (bytesMax - largest))
  const parts: T[][] = []
  let at = 0
  for (const item of items) {
    if (at >= parts.length * shareBytes) parts.push([])
    parts[parts.length - 1].push(item)
    at += item.sizeBytes
  }
  return parts
}

/** The items in their order, in parts that end where the next item does not join. */
export function splitUnless<T>(
  items: readonly T[],
  joins: (next: T, part: readonly T[]) => boolean,
): T[][] {
  const parts: T[][] = []
  for (const item of items) {
    const part = parts.at(-1)
    if (part !== undefined && joins(item, part)) part.push(item)
    else parts.push([item])
  }
  return parts
}

function partOf(limit: number, most: number): number {
  return limit < 0 ? most : Math.min(most, Math.max(1, limit / PARTS_OF_RETENTION))
}
