/**
 * The rows in which maintain() notes how far it has got (docs/inside/broker.md), so that a new
 * leader goes on from there. A mark only saves work: without it, a round begins at the start.
 */
import type { TopicPartition } from 'waymark'
import { decodeMark, encodeMark } from '../../upkeep/marks.ts'
import { isConflict, type WritableStore } from '../parts.ts'
import type { Round } from './round.ts'

const KIND = 'waymark-leaderless'
/** The ASCII of "waymark-maintain". */
const HOME_TOPIC_ID = '7761796d-6172-6b2d-6d61-696e7461696e'

type MarkName = 'log' | 'objects'

export async function readMark<T>(
  { parts, reading }: Round,
  place: TopicPartition,
  name: MarkName,
): Promise<T | undefined> {
  return decodeMark<T>(await parts.store.records(KIND).get(place, name, reading))
}

export async function writeMark(
  { parts, writing }: Round,
  place: TopicPartition,
  name: MarkName,
  mark: object,
): Promise<void> {
  try {
    await parts.store.records(KIND).put(place, name, encodeMark(mark), writing)
  } catch (error) {
    // A removed topic needs no mark.
    if (!isConflict(error)) throw error
  }
}

/** The partition that has the mark of a whole shard. */
export function homeOf(store: WritableStore, shard: number): TopicPartition {
  for (let partition = 0; ; partition++) {
    const place = { topicId: HOME_TOPIC_ID, partition }
    if (store.shardOf(place) === shard) return place
  }
}
