/** Reads that tell the broker which offsets to clean, and which small extents to join. */
import type { CompactionInfo, LevelingInfo, OffsetRange } from '../../api.ts'
import type { MetastoreError } from '../../codec/errors.ts'
import { type CleaningRow, decodeCleaning, type PartitionRow } from '../../codec/rows.ts'
import { count, double, list, nullable, type Shape, struct } from '../../codec/shape.ts'
import { covers, mergeAdjacent, subtractRanges } from '../view/offset-ranges.ts'
import type { ShardView } from '../view/shard-view.ts'
import { ExtentScan } from './extent-scan.ts'
import { attempt, outcome, partitionOf, type Read, readKeys, topicPartition } from './read.ts'

export function cleaningOf(view: ShardView, tp: Uint8Array): CleaningRow {
  const key = readKeys.cleaning(tp)
  const value = view.get(key)
  return value === undefined ? { cleaned: [], tombstones: [] } : decodeCleaning(key, value)
}

interface CompactionSpec {
  tp: Uint8Array
  tombstoneRemovalBound: number
}

const ranges: Shape<OffsetRange[]> = list(struct({ baseOffset: count, lastOffset: count }))

const compactionInfo: Shape<CompactionInfo> = struct({
  dirtyRanges: ranges,
  removableTombstoneRanges: ranges,
  dirtyRatio: double,
  earliestDirtyTimestamp: nullable(count),
  epoch: count,
  startOffset: count,
})

export const getCompactionInfo: Read<CompactionSpec[], (CompactionInfo | MetastoreError)[]> = {
  args: list(struct({ tp: topicPartition, tombstoneRemovalBound: count })),
  result: list(outcome(compactionInfo)),
  run: (view, specs) => specs.map(spec => attempt(() => compactionInfoOf(view, spec))),
}

function compactionInfoOf(
  view: ShardView,
  { tp, tombstoneRemovalBound }: CompactionSpec,
): CompactionInfo {
  const partition = partitionOf(view, tp)
  const { startOffset, nextOffset, sizeBytes, cleaningEpoch } = partition
  const { cleaned, tombstones } = cleaningOf(view, tp)
  const log = { baseOffset: startOffset, lastOffset: nextOffset - 1 }
  const dirt = measureDirt(view, tp, partition, cleaned)
  const removable = tombstones.filter(({ cleanedAt }) => cleanedAt <= tombstoneRemovalBound)
  return {
    dirtyRanges: log.baseOffset <= log.lastOffset ? subtractRanges(log, cleaned) : [],
    removableTombstoneRanges: mergeAdjacent(removable),
    dirtyRatio: sizeBytes === 0 ? 0 : dirt.sizeBytes / sizeBytes,
    earliestDirtyTimestamp: dirt.earliestTimestamp,
    epoch: cleaningEpoch,
    startOffset,
  }
}

/** Sums up the extents that are not inside one cleaned range, from the start offset on. */
function measureDirt(
  view: ShardView,
  tp: Uint8Array,
  partition: PartitionRow,
  cleaned: readonly OffsetRange[],
): { sizeBytes: number; earliestTimestamp: number | null } {
  let sizeBytes = 0
  let earliestTimestamp: number | null = null
  const scan = new ExtentScan(view, tp, partition)
  scan.seekFirst()
  for (const extent of scan.forward()) {
    const from = Math.max(extent.baseOffset, partition.startOffset)
    if (covers(cleaned, from, extent.lastOffset)) continue
    sizeBytes += extent.sizeBytes
    if (earliestTimestamp === null || extent.maxTimestamp < earliestTimestamp) {
      earliestTimestamp = extent.maxTimestamp
    }
  }
  return { sizeBytes, earliestTimestamp }
}

interface LevelingSpec {
  tp: Uint8Array
  minExtentBytes: number
  maxRangeBytes: number
}

const levelingInfo: Shape<LevelingInfo> = struct({
  ranges: list(
    struct({ baseOffset: count, lastOffset: count, sizeBytes: count, extentCount: count }),
  ),
  epoch: count,
})

export const getLevelingInfo: Read<LevelingSpec[], (LevelingInfo | MetastoreError)[]> = {
  args: list(struct({ tp: topicPartition, minExtentBytes: count, maxRangeBytes: count })),
  result: list(outcome(levelingInfo)),
  run: (view, specs) =>
    specs.map(spec =>
      attempt(() => {
        const partition = partitionOf(view, spec.tp)
        return { ranges: smallRuns(view, spec, partition), epoch: partition.cleaningEpoch }
      }),
    ),
}

/** Runs of neighbouring extents that are smaller than the minimum. */
function smallRuns(
  view: ShardView,
  spec: LevelingSpec,
  partition: PartitionRow,
): LevelingInfo['ranges'] {
  const runs: LevelingInfo['ranges'] = []
  // No extent is smaller than that, so a caller that wants only the epoch causes no scan.
  if (spec.minExtentBytes === 0) return runs
  let run: LevelingInfo['ranges'][number] | undefined
  const close = (): void => {
    if (run !== undefined && run.extentCount >= 2) runs.push(run)
    run = undefined
  }
  const scan = new ExtentScan(view, spec.tp, partition)
  scan.seekFirst()
  for (const extent of scan.forward()) {
    if (extent.sizeBytes >= spec.minExtentBytes) {
      close()
      continue
    }
    const { lastOffset } = extent
    const baseOffset = Math.max(extent.baseOffset, partition.startOffset)
    run ??= { baseOffset, lastOffset, sizeBytes: 0, extentCount: 0 }
    run.lastOffset = lastOffset
    run.sizeBytes += extent.sizeBytes
    run.extentCount++
    if (run.sizeBytes >= spec.maxRangeBytes) close()
  }
  // A run at the end of the log may still grow: leave it until it has the minimum size.
  if (run !== undefined && run.sizeBytes >= spec.minExtentBytes) close()
  return runs
}
