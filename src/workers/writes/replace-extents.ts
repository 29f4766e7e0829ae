/**
 * replaceObjects, and its part in compactObjects: new extents replace old ones over the same
 * offsets.
 */
import type { ByteWriter } from '../../codec/bytes.ts'
import { conflict } from '../../codec/errors.ts'
import type { WalkedExtent } from '../../codec/located-extent.ts'
import {
  DROP_REASON,
  type ExtentRow,
  encodeExtent,
  OBJECT_STATE,
  type ObjectRow,
  type PartitionRow,
  putDropped,
} from '../../codec/rows.ts'
import { ExtentScan } from '../../shared/reads/extent-scan.ts'
import { describeTp, findPartition } from '../../shared/reads/read.ts'
import { sideBySide } from '../../shared/tables/cold-read.ts'
import type { ExtentPart, ObjectPart, ReplaceObjectsPart } from '../../shared/writes/parts.ts'
import { WRITE_OPTION } from '../../shared/writes/write-kinds.ts'
import { newObject, ObjectChanges } from './object-changes.ts'
import {
  expectLeaderTerm,
  isTopicRemoved,
  keys,
  putPartition,
  scratch,
  type WriteContext,
} from './write-context.ts'

/** An extent of the request, and the object that has it. */
interface PlacedExtent {
  extent: ExtentPart
  object: ObjectPart
}

export interface ReplacedPartition {
  tp: Uint8Array
  /** The row with its new sizes; the caller writes it. */
  row: PartitionRow
  /** Base offset of the request's first extent in the partition. */
  firstBaseOffset: number
}

/**
 * Offsets, terms and the partition's epoch (PartitionEpoch) stay the same. Answers putDropped() for
 * each partition that was skipped because its topic was removed.
 */
export function replaceObjects(
  context: WriteContext,
  { partitions, objects }: ReplaceObjectsPart,
  out: ByteWriter,
): void {
  const skipped = new Set<Uint8Array>()
  if ((context.options & WRITE_OPTION.skipRefused) !== 0) {
    for (const { tp } of partitions) if (isTopicRemoved(context, tp)) skipped.add(tp)
  }
  for (const { tp, row } of replaceExtents(context, partitions, objects, skipped)) {
    putPartition(context, tp, row)
  }
  for (const tp of skipped) putDropped(out, { tp, reason: DROP_REASON.topicRemoved, nextOffset: 0 })
}

const NONE: ReadonlySet<Uint8Array> = new Set()

/**
 * Appends all rows of the replacement to the batch, except those of the partitions.
 * @param skipped partitions whose new extents are dropped
 * @throws CONFLICT when an object, epoch or interval does not fit the present state
 */
export function replaceExtents(
  context: WriteContext,
  partitions: readonly { tp: Uint8Array; epoch: number }[],
  objects: readonly ObjectPart[],
  skipped: ReadonlySet<Uint8Array> = NONE,
): ReplacedPartition[] {
  const changes = new ObjectChanges(context)
  sideBySide(objects, object => changes.expectPreregistered(object.id))
  expectLeaderTerm(context)
  /** New extents that are not dropped. */
  const kept = new Set<ExtentPart>()
  const placed = placeExtents(objects, partitions.length)
  const replaced: ReplacedPartition[] = []
  sideBySide(partitions.entries(), ([place, { tp, epoch }]) => {
    if (skipped.has(tp)) return
    const row = partitionAtEpoch(context, tp, epoch)
    const partition = { tp, row, extents: placed[place] }
    replaced.push(replaceInPartition(context, changes, partition, kept))
  })
  if (kept.size === 0 && skipped.size < partitions.length) {
    throw conflict('all extents of the request lie below the start of their logs')
  }
  for (const object of objects) changes.set(object.id, committedRow(context, object, kept))
  changes.write()
  return replaced
}

/** For each partition its extents, in the order of their offsets. */
function placeExtents(objects: readonly ObjectPart[], partitions: number): PlacedExtent[][] {
  const lists: PlacedExtent[][] = Array.from({ length: partitions }, () => [])
  for (const object of objects) {
    for (const extent of object.extents) lists[extent.partition].push({ extent, object })
  }
  for (const list of lists) list.sort((a, b) => a.extent.baseOffset - b.extent.baseOffset)
  return lists
}

/** @throws CONFLICT */
export function partitionAtEpoch(
  context: WriteContext,
  tp: Uint8Array,
  epoch: number,
): PartitionRow {
  const row = findPartition(context.view, tp)
  if (row === undefined) throw conflict(`unknown partition ${describeTp(tp)}`)
  if (row.cleaningEpoch !== epoch) {
    throw conflict(`${describeTp(tp)} is at compaction epoch ${row.cleaningEpoch}, not ${epoch}`)
  }
  return row
}

function replaceInPartition(
  context: WriteContext,
  changes: ObjectChanges,
  partition: { tp: Uint8Array; row: PartitionRow; extents: readonly PlacedExtent[] },
  kept: Set<ExtentPart>,
): ReplacedPartition {
  const { tp, row, extents } = partition
  const { startOffset } = row
  let { sizeBytes, extentCount } = row
  const newBases = new Set<number>()
  for (const { extent, object } of extents) {
    if (extent.lastOffset < startOffset) continue
    kept.add(extent)
    newBases.add(extent.baseOffset)
    sizeBytes += extent.sizeBytes
    extentCount++
    context.rows.put(
      keys.extent(tp, extent.baseOffset),
      encodeExtent(scratch, extentRow(extent, object)),
    )
  }
  const remove = (extent: WalkedExtent): void => {
    sizeBytes -= extent.sizeBytes
    extentCount--
    changes.removeExtent(extent)
    // A new extent with the same base offset has overwritten the row.
    if (!newBases.has(extent.baseOffset)) context.rows.deleteExtent(tp, extent.baseOffset)
  }
  sideBySide(intervalsOf(extents), interval => {
    // The log no longer has the offsets of an interval below its start.
    if (interval.lastOffset >= startOffset) visitReplaced(context, tp, row, interval, remove)
  })
  const firstBaseOffset = extents[0].extent.baseOffset
  return { tp, row: { ...row, sizeBytes, extentCount }, firstBaseOffset }
}

interface Interval {
  baseOffset: number
  lastOffset: number
}

/** Joins extents that follow each other without a gap. */
function intervalsOf(extents: readonly PlacedExtent[]): Interval[] {
  const intervals: Interval[] = []
  for (const { extent } of extents) {
    const last = intervals.at(-1)
    if (last !== undefined && last.lastOffset + 1 === extent.baseOffset) {
      last.lastOffset = extent.lastOffset
    } else {
      intervals.push({ baseOffset: extent.baseOffset, lastOffset: extent.lastOffset })
    }
  }
  return intervals
}

/** Visits the extents that an interval replaces. @throws CONFLICT when it does not line up */
function visitReplaced(
  context: WriteContext,
  tp: Uint8Array,
  row: PartitionRow,
  interval: Interval,
  visit: (extent: WalkedExtent) => void,
): void {
  const { baseOffset, lastOffset } = interval
  const scan = new ExtentScan(context.view, tp, row)
  // An interval that begins before the log replaces all extents from the log's first one on.
  if (baseOffset < row.startOffset) scan.seekFirst()
  else if (!scan.seekExact(baseOffset)) {
    throw conflict(`no extent of ${describeTp(tp)} begins at ${baseOffset}`)
  }
  let reached = -1
  scan.walk(true, extent => {
    if (extent.lastOffset > lastOffset) return false
    visit(extent)
    reached = extent.lastOffset
    return reached < lastOffset
  })
  if (reached < lastOffset) throw conflict(`no extent of ${describeTp(tp)} ends at ${lastOffset}`)
}

function committedRow(
  context: WriteContext,
  object: ObjectPart,
  kept: ReadonlySet<ExtentPart>,
): ObjectRow {
  let totalDataBytes = 0
  let removedDataBytes = 0
  let liveExtents = 0
  for (const extent of object.extents) {
    totalDataBytes += extent.sizeBytes
    if (kept.has(extent)) liveExtents++
    else removedDataBytes += extent.sizeBytes
  }
  const { footerPosition, sizeBytes } = object
  const row = newObject(OBJECT_STATE.committed, context.now, footerPosition, sizeBytes)
  return { ...row, totalDataBytes, removedDataBytes, liveExtents }
}

/** Only appends fill in the size of the log. */
function extentRow(extent: ExtentPart, object: ObjectPart): ExtentRow {
  return {
    lastOffset: extent.lastOffset,
    maxTimestamp: extent.maxTimestamp,
    position: extent.position,
    sizeBytes: extent.sizeBytes,
    objectId: object.id,
    footerPosition: object.footerPosition,
    objectSizeBytes: object.sizeBytes,
    logBytes: 0,
    logExtents: 0,
  }
}
