/**
 * Gaps: offsets that a restore skips, because records that it cannot bring back may have had them.
 * A gap is an extent with one batch, a control record at its last offset. Clients pass over it, and
 * so come to the end of the log.
 */
import type { Metastore, OffsetRange, Partition } from 'waymark'
import { mapConcurrent } from 'waymark/internal'
import { offsetsOf } from '../log/logs.ts'
import { GAP_OFFSETS } from '../log/pending/pending-log.ts'
import { markerAt } from '../log/producers/markers.ts'
import { Extent, type Placed } from '../log/upload/object-body.ts'
import { RecordBatch } from '../protocol/record-batch.ts'
import { addObject } from './appending.ts'

const GAPS_AN_OBJECT = 1000

/**
 * Appends a gap to each of these partitions of one shard. Nothing else may write to them.
 * @param term the leader epoch of the gaps
 * @returns the gaps, in the order of the partitions
 */
export async function appendGaps(
  store: Metastore,
  partitions: readonly Partition[],
  term: number,
): Promise<OffsetRange[]> {
  const gaps: OffsetRange[] = []
  for (let at = 0; at < partitions.length; at += GAPS_AN_OBJECT) {
    const some = partitions.slice(at, at + GAPS_AN_OBJECT)
    const extents = await mapConcurrent(some, some.length, handle => gapIn(handle, term))
    const terms = extents.map(({ topicPartition, baseOffset }) => {
      return { topicPartition, terms: [{ term, startOffset: baseOffset }] }
    })
    // Each shard has its own restore point, so this one may have removed a topic that still exists.
    await addObject(store, extents, { terms })
    gaps.push(...extents.map(({ baseOffset, lastOffset }) => ({ baseOffset, lastOffset })))
  }
  return gaps
}

async function gapIn(handle: Partition, term: number): Promise<Extent<Placed>> {
  const { nextOffset } = await offsetsOf(handle)
  const gap = new Extent({ handle }, nextOffset)
  gap.add(new RecordBatch(markerAt(nextOffset + GAP_OFFSETS - 1, term)))
  return gap
}
