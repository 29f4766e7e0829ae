/** Reads of a partition's own rows: offsets, size, terms. And the partitions of a topic. */

import type { TopicPartition } from '../../api.ts'
import { outOfRange } from '../../codec/errors.ts'
import { keepShape } from '../../codec/kept-shapes.ts'
import { getU32be, keyNumber, keyTopicPartition, ROW_TYPE, TP_BYTES } from '../../codec/keys.ts'
import { bytes, count, list, optional, struct, uuid } from '../../codec/shape.ts'
import { UUID_BYTES } from '../../codec/uuid.ts'
import { type ExtentsPlace, extentsPlace } from '../memtable/extents-place.ts'
import {
  describeTp,
  parseTp,
  partitionOf,
  type Read,
  readEnds,
  readKeys,
  topicPartition,
} from './read.ts'
import { scanTerms, termAt, termStart } from './term-scan.ts'

keepShape({ startOffset: null, nextOffset: null })
keepShape({ sizeBytes: null, extentCount: null })

export const getOffsets: Read<ExtentsPlace, { startOffset: number; nextOffset: number }> = {
  args: extentsPlace,
  result: struct({ startOffset: count, nextOffset: count }),
  run(view, place) {
    const ends = view.knownEnds(place) ?? readEnds(view, place)
    // The ends do not tell an unknown partition from an empty one.
    const { startOffset, nextOffset } = ends.nextOffset > 0 ? ends : partitionOf(view, place.tp)
    return { startOffset, nextOffset }
  },
}

export const getSize: Read<Uint8Array, { sizeBytes: number; extentCount: number }> = {
  args: topicPartition,
  result: struct({ sizeBytes: count, extentCount: count }),
  run(view, tp) {
    const { sizeBytes, extentCount } = partitionOf(view, tp)
    return { sizeBytes, extentCount }
  },
}

/** The partitions of a topic in this shard, ascending. */
export const listPartitions: Read<Uint8Array, number[]> = {
  args: bytes(UUID_BYTES),
  result: list(count),
  run(view, topic) {
    const found: number[] = []
    const scan = view.cursor(readKeys.topicPrefix(ROW_TYPE.partition, topic))
    for (scan.seekFirst(); scan.valid; scan.next()) {
      found.push(getU32be(scan.key(), 1 + TP_BYTES - 4))
    }
    return found
  },
}

/** Other calls of the worker wait while it reads a page. */
const PAGE_PARTITIONS = 250

/** A page of this shard's partitions: those after the given one. Empty at the end. */
export const scanPartitions: Read<Uint8Array | undefined, TopicPartition[]> = {
  args: optional(topicPartition),
  result: list(struct<TopicPartition>({ topicId: uuid, partition: count })),
  run(view, after) {
    const found: TopicPartition[] = []
    const scan = view.cursor(Uint8Array.of(ROW_TYPE.partition))
    scan.seekAfter(after && readKeys.partition(after))
    for (; scan.valid && found.length < PAGE_PARTITIONS; scan.next()) {
      found.push(parseTp(keyTopicPartition(scan.key())))
    }
    return found
  },
}

export const getTermForOffset: Read<{ tp: Uint8Array; offset: number }, number> = {
  args: struct({ tp: topicPartition, offset: count }),
  result: count,
  run(view, { tp, offset }) {
    const { startOffset, nextOffset } = partitionOf(view, tp)
    if (offset > nextOffset) {
      throw outOfRange(`offset ${offset} of ${describeTp(tp)} is past its end at ${nextOffset}`)
    }
    const term = termAt(scanTerms(view, tp, startOffset), tp, offset)
    if (term !== undefined) return term
    throw outOfRange(`offset ${offset} of ${describeTp(tp)} is before its first term`)
  },
}

export const getEndOffsetForTerm: Read<{ tp: Uint8Array; term: number }, number> = {
  args: struct({ tp: topicPartition, term: count }),
  result: count,
  run(view, { tp, term }) {
    const { startOffset, nextOffset } = partitionOf(view, tp)
    const terms = scanTerms(view, tp, startOffset)
    terms.seek(readKeys.term(tp, term + 1))
    if (terms.valid) return termStart(terms)
    terms.seekLast()
    if (!terms.valid || keyNumber(terms.key()) !== term) {
      throw outOfRange(`term ${term} of ${describeTp(tp)} is after its last term`)
    }
    return nextOffset
  },
}
