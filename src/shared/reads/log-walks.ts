/**
 * Walks through logs, in pages (long-reads.ts). A step reads one query until its page is over. Its
 * part of the answer then has `resume`, with which the next step goes on.
 *
 * All steps of a request see one state. But a member of 0.4.0 may send a `resume` that a former
 * leader gave it: so a step checks that the log still has that place.
 */
import type { CompactionInfo, LevelingInfo, OffsetRange } from '../../api.ts'
import { MetastoreError, outOfRange } from '../../codec/errors.ts'
import type { PartitionRow } from '../../codec/rows.ts'
import { count, flag, list, nullable, optional, type Shape, struct } from '../../codec/shape.ts'
import { clipBelow, mergeAdjacent, subtractRanges } from '../view/offset-ranges.ts'
import type { ShardView } from '../view/shard-view.ts'
import { cleaningOf } from './cleaning-reads.ts'
import { ExtentScan } from './extent-scan.ts'
import { inPages } from './long-reads.ts'
import { attempt, describeTp, outcome, partitionOf, type Read, topicPartition } from './read.ts'

/** A page ends after so many queries, however few rows they have. */
const PAGE_QUERIES = 256

export type Walk<Query, Part> = Read<Query[], (Part | MetastoreError)[]>

interface Steps<Query, Part> {
  /** `isOver` tells that the page should end. */
  step(view: ShardView, query: Query, isOver: () => boolean): Part
  /** Adds a later part of an answer to its first one. */
  join(whole: Part, part: Part): void
}

function walk<Query, Part extends { resume: unknown }>(
  query: Shape<Query>,
  part: Shape<Part>,
  { step, join }: Steps<Query, Part>,
): Walk<Query, Part> {
  const begin = (): { answers: (Part | MetastoreError)[]; open?: Part | undefined } => ({
    answers: [],
  })
  return {
    args: list(query),
    result: list(outcome(part)),
    run: (view, queries) =>
      inPages(view, begin, (progress, isOver) => {
        const { answers } = progress
        while (answers.length < queries.length) {
          const { open } = progress
          const next = queries[answers.length]
          const found = attempt(() =>
            step(view, open ? { ...next, resume: open.resume } : next, isOver),
          )
          const isError = found instanceof MetastoreError
          if (!isError && open !== undefined) join(open, found)
          progress.open = isError || found.resume === undefined ? undefined : (open ?? found)
          if (progress.open !== undefined) break
          answers.push(isError ? found : (open ?? found))
          if (isOver() || answers.length % PAGE_QUERIES === 0) break
        }
        return answers.length === queries.length
      }).answers,
  }
}

// -------------------------------------------------------------------- getCompactionInfo()

export const offsetRanges: Shape<OffsetRange[]> = list(
  struct({ baseOffset: count, lastOffset: count }),
)

export interface DirtQuery {
  tp: Uint8Array
  tombstoneRemovalBound: number
  minOffset?: number
  /** The dirty ranges that are left. */
  resume?: OffsetRange[] | undefined
}

export interface DirtPart extends Omit<CompactionInfo, 'dirtyRatio'> {
  logBytes: number
  /** As `earliestDirtyTimestamp`, it counts the extents of this page only. */
  dirtyBytes: number
  resume: OffsetRange[] | undefined
}

export const walkDirt: Walk<DirtQuery, DirtPart> = walk(
  struct<DirtQuery & { minOffset: number }>({
    tp: topicPartition,
    tombstoneRemovalBound: count,
    minOffset: count,
    resume: optional(offsetRanges),
  }),
  struct<DirtPart>({
    dirtyRanges: offsetRanges,
    removableTombstoneRanges: offsetRanges,
    earliestDirtyTimestamp: nullable(count),
    epoch: count,
    startOffset: count,
    logBytes: count,
    dirtyBytes: count,
    resume: optional(offsetRanges),
  }),
  { step: measureDirt, join: joinDirt },
)

export function joinDirt(whole: DirtPart, part: DirtPart): void {
  whole.resume = part.resume
  whole.dirtyBytes += part.dirtyBytes
  const time = part.earliestDirtyTimestamp
  if (time === null) return
  whole.earliestDirtyTimestamp = Math.min(whole.earliestDirtyTimestamp ?? time, time)
}

/** Sums up the extents that have dirty offsets. The clean ones between them are not read. */
function measureDirt(view: ShardView, query: DirtQuery, isOver: () => boolean): DirtPart {
  const partition = partitionOf(view, query.tp)
  const { startOffset, nextOffset } = partition
  const { cleaned, tombstones } = cleaningOf(view, query.tp)
  const removable = tombstones.filter(({ cleanedAt }) => cleanedAt <= query.tombstoneRemovalBound)
  const part: DirtPart = {
    dirtyRanges: subtractRanges({ baseOffset: startOffset, lastOffset: nextOffset - 1 }, cleaned),
    removableTombstoneRanges: mergeAdjacent(removable),
    earliestDirtyTimestamp: null,
    epoch: partition.cleaningEpoch,
    startOffset,
    logBytes: partition.sizeBytes,
    dirtyBytes: 0,
    resume: undefined,
  }
  const ranges = query.resume ?? part.dirtyRanges
  let from = Math.max(query.minOffset ?? 0, startOffset)
  const scan = new ExtentScan(view, query.tp, partition)
  for (const { baseOffset, lastOffset } of ranges) {
    if (from > lastOffset) continue
    scan.seekOffset(Math.max(from, baseOffset))
    let isPaused = false
    scan.walkSpans(true, extent => {
      const { maxTimestamp } = extent
      part.dirtyBytes += extent.sizeBytes
      if (maxTimestamp < (part.earliestDirtyTimestamp ?? Infinity)) {
        part.earliestDirtyTimestamp = maxTimestamp
      }
      from = extent.lastOffset + 1
      isPaused = isOver()
      return !isPaused && from <= lastOffset
    })
    if (isPaused) return { ...part, resume: clipBelow(ranges, from) }
  }
  return part
}

export function compactionInfoOf(part: DirtPart): CompactionInfo {
  return {
    dirtyRanges: part.dirtyRanges,
    removableTombstoneRanges: part.removableTombstoneRanges,
    // In the pages of a member of 0.4.0, extents that were joined meanwhile count twice.
    dirtyRatio: part.logBytes === 0 ? 0 : Math.min(1, part.dirtyBytes / part.logBytes),
    earliestDirtyTimestamp: part.earliestDirtyTimestamp,
    epoch: part.epoch,
    startOffset: part.startOffset,
  }
}

// -------------------------------------------------------------------- getLevelingInfo()

type Run = LevelingInfo['ranges'][number]

export const smallRun: Shape<Run> = struct({
  baseOffset: count,
  lastOffset: count,
  sizeBytes: count,
  extentCount: count,
})

interface RunsPlace {
  /** Where the next extent begins, and where the log has ended. */
  offset: number
  endOffset: number
  /** The small extents right before `offset`. */
  open: Run | undefined
}

export interface RunsQuery {
  tp: Uint8Array
  minExtentBytes: number
  maxRangeBytes: number
  minOffset?: number
  resume?: RunsPlace | undefined
}

export interface RunsPart extends LevelingInfo {
  resume: RunsPlace | undefined
}

const runsPlace = optional(
  struct<RunsPlace>({ offset: count, endOffset: count, open: optional(smallRun) }),
)

export const walkSmallRuns: Walk<RunsQuery, RunsPart> = walk(
  struct<RunsQuery & { minOffset: number }>({
    tp: topicPartition,
    minExtentBytes: count,
    maxRangeBytes: count,
    minOffset: count,
    resume: runsPlace,
  }),
  struct<RunsPart>({ ranges: list(smallRun), epoch: count, resume: runsPlace }),
  { step: findSmallRuns, join: joinRuns },
)

export function joinRuns(whole: RunsPart, { ranges, resume }: RunsPart): void {
  whole.resume = resume
  for (const range of ranges) whole.ranges.push(range)
}

/** Runs of neighbouring extents that are smaller than the minimum. */
function findSmallRuns(view: ShardView, query: RunsQuery, isOver: () => boolean): RunsPart {
  const { tp, minExtentBytes, maxRangeBytes, resume } = query
  const partition = partitionOf(view, tp)
  const part: RunsPart = { ranges: [], epoch: partition.cleaningEpoch, resume: undefined }
  // No extent is smaller than that, so a caller that wants only the epoch causes no scan.
  if (minExtentBytes === 0) return part
  const endOffset = resume?.endOffset ?? partition.nextOffset
  const scan = new ExtentScan(view, tp, partition)
  scan.seekOffset(resume?.offset ?? query.minOffset ?? 0)
  // Else the extents before were replaced or removed since the last page.
  const isSeamless = scan.valid && scan.extent().baseOffset === resume?.offset
  let open = isSeamless && resume.open ? { ...resume.open } : undefined
  const close = (): void => {
    if (open !== undefined && open.extentCount >= 2) part.ranges.push(open)
    open = undefined
  }
  scan.walkSpans(true, ({ baseOffset, lastOffset, sizeBytes }) => {
    if (baseOffset >= endOffset) return false
    if (sizeBytes >= minExtentBytes || baseOffset < (resume?.offset ?? 0)) close()
    else {
      const from = Math.max(baseOffset, partition.startOffset)
      open ??= { baseOffset: from, lastOffset, sizeBytes: 0, extentCount: 0 }
      open.lastOffset = lastOffset
      open.sizeBytes += sizeBytes
      open.extentCount++
      if (open.sizeBytes >= maxRangeBytes) close()
    }
    const offset = lastOffset + 1
    if (offset < endOffset && isOver()) part.resume = { offset, endOffset, open }
    return part.resume === undefined
  })
  if (part.resume !== undefined) return part
  // A run at the end of the log may still grow: leave it until it has the minimum size.
  if (open !== undefined && open.sizeBytes >= minExtentBytes) close()
  return part
}

// -------------------------------------------------------------------- getOffsetForBytes()

/** A walk from the nearer end of the log. */
interface BytesPlace {
  isForward: boolean
  /** The border between the extents that were counted and the others. */
  offset: number
  /** Bytes between that border and the answer. */
  bytesLeft: number
  epoch: number
}

export interface BytesQuery {
  tp: Uint8Array
  bytes: number
  resume?: BytesPlace | undefined
}

export interface BytesPart {
  /** The answer, unless there is `resume`. */
  offset: number
  resume: BytesPlace | undefined
}

const bytesPlace = optional(
  struct<BytesPlace>({ isForward: flag, offset: count, bytesLeft: count, epoch: count }),
)

export const walkBytes: Walk<BytesQuery, BytesPart> = walk(
  struct<BytesQuery>({ tp: topicPartition, bytes: count, resume: bytesPlace }),
  struct<BytesPart>({ offset: count, resume: bytesPlace }),
  { step: countBytes, join: Object.assign },
)

function countBytes(view: ShardView, query: BytesQuery, isOver: () => boolean): BytesPart {
  const { tp, bytes, resume } = query
  const log = partitionOf(view, tp)
  const scan = new ExtentScan(view, tp, log)
  const goesOn = resume !== undefined && canGoOn(scan, log, resume)
  if (!goesOn && bytes > log.sizeBytes) {
    throw outOfRange(`${describeTp(tp)} has ${log.sizeBytes} bytes, not ${bytes}`)
  }
  if (bytes === 0) return { offset: log.nextOffset, resume: undefined }
  // A second attempt goes backward, where a compaction does not make it begin again.
  const isForward = resume === undefined && log.sizeBytes - bytes < bytes
  const place = goesOn ? { ...resume } : endOf(log, bytes, isForward)
  if (place.isForward) scan.seekOffset(place.offset)
  else scan.seekAtOrBefore(place.offset - 1)
  let part: BytesPart | undefined
  scan.walkSpans(place.isForward, extent => {
    place.bytesLeft -= extent.sizeBytes
    place.offset = place.isForward ? extent.lastOffset + 1 : extent.baseOffset
    if (place.bytesLeft <= 0) {
      part = { offset: Math.max(extent.baseOffset, log.startOffset), resume: undefined }
    } else if (isOver()) part = { offset: 0, resume: place }
    return part === undefined
  })
  if (part !== undefined) return part
  // The log has shrunk since the first page.
  if (goesOn) return { offset: log.startOffset, resume: undefined }
  throw outOfRange(`the extents of ${describeTp(tp)} have fewer than ${bytes} bytes`)
}

function endOf(log: PartitionRow, bytes: number, isForward: boolean): BytesPlace {
  const epoch = log.cleaningEpoch
  return isForward
    ? { isForward, offset: log.startOffset, bytesLeft: log.sizeBytes - bytes + 1, epoch }
    : { isForward, offset: log.nextOffset, bytesLeft: bytes, epoch }
}

/**
 * Whether the border is still one. Going forward, extents that have shrunk would lead past the
 * answer, and retention would delete too much.
 */
function canGoOn(scan: ExtentScan, log: PartitionRow, place: BytesPlace): boolean {
  if (place.isForward && place.epoch !== log.cleaningEpoch) return false
  if (!place.isForward && place.offset <= log.startOffset) return true
  return scan.seekExact(place.offset)
}
