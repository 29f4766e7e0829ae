/** The walks of log-walks.ts in one step, as members of 0.3.0 and before ask and answer them. */
import type { CompactionInfo, LevelingInfo } from '../../api.ts'
import { count, double, list, nullable, struct } from '../../codec/shape.ts'
import {
  compactionInfoOf,
  type DirtQuery,
  findSmallRuns,
  measureDirt,
  offsetRanges,
  type RunsQuery,
  smallRun,
  type Walk,
} from './log-walks.ts'
import { attempt, outcome, topicPartition } from './read.ts'

type Whole<Query> = Omit<Query, 'minOffset' | 'resume'>

const never = (): boolean => false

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
    specs.map(spec =>
      attempt(() => compactionInfoOf(measureDirt(view, { ...spec, minOffset: 0 }, never))),
    ),
}

export const getLevelingInfo: Walk<Whole<RunsQuery>, LevelingInfo> = {
  args: list(struct({ tp: topicPartition, minExtentBytes: count, maxRangeBytes: count })),
  result: list(outcome(struct<LevelingInfo>({ ranges: list(smallRun), epoch: count }))),
  run: (view, specs) =>
    specs.map(spec =>
      attempt(() => {
        const { ranges, epoch } = findSmallRuns(view, { ...spec, minOffset: 0 }, never)
        return { ranges, epoch }
      }),
    ),
}
