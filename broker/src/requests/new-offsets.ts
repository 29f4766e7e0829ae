/** The offsets of OffsetCommit and TxnOffsetCommit, and the outcomes of their partitions. */
import { mapping, type Walk } from '../base/in-slices.ts'
import { ByPartition } from '../groups/by-partition.ts'
import type { CommittedOffset } from '../groups/groups-partition.ts'
import type { RequestOf } from '../protocol/apis.ts'
import { ERROR, type ErrorCode } from '../protocol/errors.ts'
import type { Topic, TopicRegistry } from '../topics/registry.ts'
import { hasPartition } from './partitions.ts'

/** The limit of an offset's metadata, in UTF-16 code units, as Java counts. */
export const METADATA_LENGTH_MAX = 4096

type NamedTopics = RequestOf<'TxnOffsetCommit'>['topics']
type NewOffset = NamedTopics[number]['partitions'][number]

export interface CheckedOffsets {
  /** The topics of the request, as they were when their offsets were checked. */
  readonly known: readonly (Topic | undefined)[]
  /** The last valid offset of each partition. */
  readonly offsets: readonly CommittedOffset[]
  /** Whether any of the partitions exists, and whether any does not. */
  readonly hasKnown: boolean
  readonly hasUnknown: boolean
}

export function checkOffset(topic: Topic | undefined, offset: NewOffset): ErrorCode {
  if (!hasPartition(topic, offset.partitionIndex)) return ERROR.UNKNOWN_TOPIC_OR_PARTITION
  const { length } = offset.committedMetadata ?? ''
  return length > METADATA_LENGTH_MAX ? ERROR.OFFSET_METADATA_TOO_LARGE : ERROR.NONE
}

export function* checkOffsets(topics: TopicRegistry, named: NamedTopics): Walk<CheckedOffsets> {
  const known: (Topic | undefined)[] = []
  const latest = new ByPartition<CommittedOffset>()
  let [hasKnown, hasUnknown] = [false, false]
  for (const { name, partitions } of named) {
    const topic = topics.get(name)
    known.push(topic)
    yield
    for (const one of partitions) {
      yield
      const code = checkOffset(topic, one)
      if (code === ERROR.UNKNOWN_TOPIC_OR_PARTITION) hasUnknown = true
      else hasKnown = true
      if (topic === undefined || code !== ERROR.NONE) continue
      const { topicId } = topic
      const { partitionIndex: partition, committedLeaderEpoch: leaderEpoch } = one
      const metadata = one.committedMetadata ?? ''
      const offset = { topicId, partition, offset: one.committedOffset, leaderEpoch, metadata }
      latest.set(offset, offset)
    }
  }
  const offsets = yield* mapping(latest.sorted(), offset => offset)
  return { known, offsets, hasKnown, hasUnknown }
}

/** The topics of an answer that has a code for each partition. */
export function* outcomesOf<P extends { readonly partitionIndex: number }>(
  topics: readonly { readonly name: string; readonly partitions: readonly P[] }[],
  codeOf: (partition: P, topicIndex: number) => ErrorCode,
): Walk<{ name: string; partitions: { partitionIndex: number; errorCode: ErrorCode }[] }[]> {
  const outcomes = []
  for (const { name, partitions } of topics) {
    const topicIndex: number = outcomes.length
    const own = yield* mapping(partitions, one => {
      return { partitionIndex: one.partitionIndex, errorCode: codeOf(one, topicIndex) }
    })
    outcomes.push({ name, partitions: own })
    yield
  }
  return outcomes
}
