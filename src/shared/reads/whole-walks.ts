/** The walks of log-walks.ts over whole logs, in the form that members of all releases know. */
import type { CompactionInfo, LevelingInfo } from '../../api.ts'
import { MetastoreError } from '../../codec/errors.ts'
import { count, double, list, nullable, struct } from '../../codec/shape.ts'
import {
  compactionInfoOf,
  type DirtQuery,
  offsetRanges,
  type RunsQuery,
  smallRun,
  type Walk,
  walkBytes,
  walkDirt,
  walkSmallRuns,
} from './log-walks.ts'
import { outcome, type Read, topicPartition } from './read.ts'

type Whole<Query> = Omit<Query, 'minOffset' | 'resume'>

export const getCompactionInfo: Walk<Whole<DirtQuery>, CompactionInfo> = {
  args: list(struct({ tp: topicPartition, tombstoneRemovalBound: count })),
  result: list(
    outcome(
      struct<CompactionInfo>({
        dirtyRanges: offsetRanges,
        removableTombstoneRanges: offsetRanges,
        dirtyRatio: double,
        earliestDirtyTimestamp: nullable(count),
        epoch: count,
        startOffset: count,
      }),
    ),
  ),
  run: (view, specs) =>
    walkDirt
      .run(view, specs)
      .map(part => (part instanceof MetastoreError ? part : compactionInfoOf(part))),
}

export const getLevelingInfo: Walk<Whole<RunsQuery>, LevelingInfo> = {
  args: list(struct({ tp: topicPartition, minExtentBytes: count, maxRangeBytes: count })),
  result: list(outcome(struct<LevelingInfo>({ ranges: list(smallRun), epoch: count }))),
  run: (view, specs) =>
    walkSmallRuns
      .run(view, specs)
      .map(part =>
        part instanceof MetastoreError ? part : { ranges: part.ranges, epoch: part.epoch },
      ),
}

export const getOffsetForBytes: Read<{ tp: Uint8Array; bytes: number }, number> = {
  args: struct({ tp: topicPartition, bytes: count }),
  result: count,
  run(view, query) {
    const [part] = walkBytes.run(view, [query])
    if (part instanceof MetastoreError) throw part
    return part.offset
  },
}
