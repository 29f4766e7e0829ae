/** An object of the log. It says where it belongs, so a restore needs nothing else to commit it. */
import type { Metastore, NewExtent, Partition } from '../../src/index.ts'

export interface Batch {
  baseOffset: number
  /** The writer's term of Raft, which serves as the partition's leader epoch. */
  term: number
  timestamp: number
  records: string[]
}

export function encode(value: unknown): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(value))
}

export function decode<T>(bytes: Uint8Array): T {
  return JSON.parse(new TextDecoder().decode(bytes))
}

/** The argument of addObjects() that appends an object to the log. */
export function commitOf(
  topicPartition: Partition,
  objectId: string,
  bytes: Uint8Array,
): Parameters<Metastore['addObjects']>[0] {
  const { baseOffset, term, timestamp, records } = decode<Batch>(bytes)
  const sizeBytes = bytes.length
  const extent: NewExtent = {
    topicPartition,
    baseOffset,
    lastOffset: baseOffset + records.length - 1,
    maxTimestamp: timestamp,
    position: 0,
    sizeBytes,
  }
  return {
    objects: [{ objectId, footerPosition: sizeBytes, sizeBytes, extents: [extent] }],
    terms: [{ topicPartition, terms: [{ term, startOffset: baseOffset }] }],
  }
}
