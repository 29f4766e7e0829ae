/** Gives a filled store the rows that a broker's retention and levelling leave. */
import type { Metastore, TopicPartition } from '../../src/index.ts'
import { settle } from './background.ts'
import { baseOffsetOf, groupsOf, type Shape, timestampOf } from './extents.ts'
import { openMetastore } from './filled-stores.ts'

const MERGED_BYTES = 1_000_000
const WAIT = { overload: 'wait' } as const

/** The extents of a partition that one step removes or replaces. */
const stepOf = ({ length }: Shape): number => Math.ceil(length / 100)

/** The index of a partition's first extent that rewrite() leaves as it is. */
export const firstKeptOf = (shape: Shape): number => 3 * stepOf(shape)

/**
 * Truncates each partition, and merges some later extents into one. These rows are flushed to
 * tables above the old ones. A second truncation stays in the memtables.
 */
export async function rewrite(folder: string, shape: Shape): Promise<void> {
  await using store = await openMetastore(folder)
  const groups = groupsOf(store, shape.partitions)
  const step = stepOf(shape)
  const truncate = (index: number): Promise<unknown> =>
    Promise.all(
      groups.flat().map(one => store.setStartOffset(one, baseOffsetOf(one.partition, index), WAIT)),
    )
  await truncate(step)
  for (const group of groups) await merge(store, group, 2 * step, firstKeptOf(shape))
  await settle(store)
  await truncate(2 * step)
}

/** Replaces the extents `from` to `end` - 1 of each partition by one. */
async function merge(
  store: Metastore,
  group: readonly TopicPartition[],
  from: number,
  end: number,
): Promise<void> {
  const [objectId] = await store.preregisterObjects(group[0], 1, WAIT)
  const extents = group.map((topicPartition, i) => ({
    topicPartition,
    baseOffset: baseOffsetOf(topicPartition.partition, from),
    lastOffset: baseOffsetOf(topicPartition.partition, end) - 1,
    maxTimestamp: timestampOf(topicPartition.partition, end - 1),
    position: i * MERGED_BYTES,
    sizeBytes: MERGED_BYTES,
  }))
  const footerPosition = group.length * MERGED_BYTES
  const objects = [{ objectId, footerPosition, sizeBytes: footerPosition + 1000, extents }]
  const expectedEpochs = group.map(topicPartition => ({ topicPartition, epoch: 0 }))
  await store.replaceObjects({ objects, expectedEpochs }, WAIT)
}
