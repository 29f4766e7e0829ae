/**
 * Predicts every extent and object of a large store, so that any answer can be checked.
 *
 * The store has one topic. Time passes in rounds of a minute, and each round gives each partition
 * one extent. A shard's partitions are in groups, and a group's extents of a round are one object.
 */
import assert from 'node:assert/strict'
import type { ExtentLocation, NewObject, PartitionTerms, TopicPartition } from '../../src/api.ts'
import { formatUuid, UUID_BYTES } from '../../src/codec/uuid.ts'
import { shardsOfTopic } from '../../src/main/api/router.ts'

/** Offsets of an extent: round `r` has those from `r * OFFSETS` on. */
export const OFFSETS = 100
/** So large that a broker leaves the extents as they are. */
export const EXTENT_BYTES = 600_000
export const FOOTER_BYTES = 3000
/** The leader epoch of all extents. */
export const TERM = 1
const FIRST_ROUND_AT = 1_700_000_000_000
const ROUND_MS = 60_000

/** Partitions of one shard that share their objects. */
export interface Group {
  /** Its place in Formula.groups. */
  readonly number: number
  readonly shard: number
  /** Ascending, as their extents lie in an object. */
  readonly partitions: readonly number[]
}

export class Formula {
  readonly topicId: string
  readonly partitions: number
  readonly groups: readonly Group[]
  /** By partition. */
  readonly #groupOf: Group[] = []

  /** @param perObject the partitions of a group */
  constructor(topicId: string, partitions: number, shards: number, perObject: number) {
    this.topicId = topicId
    this.partitions = partitions
    const groups: Group[] = []
    const filling = new Map<number, Group & { partitions: number[] }>()
    for (const shard of shardsOfTopic(topicId, partitions, shards)) {
      let group = filling.get(shard)
      if (group === undefined || group.partitions.length === perObject) {
        group = { number: groups.length, shard, partitions: [] }
        filling.set(shard, group)
        groups.push(group)
      }
      group.partitions.push(this.#groupOf.length)
      this.#groupOf.push(group)
    }
    this.groups = groups
  }

  tp(partition: number): TopicPartition {
    return { topicId: this.topicId, partition }
  }

  groupOf(partition: number): Group {
    return this.#groupOf[partition]
  }

  /** @param objectId of a round that was committed: the store chooses those ids */
  extent(partition: number, round: number, objectId?: string): ExtentLocation {
    const group = this.groupOf(partition)
    const footerPosition = group.partitions.length * EXTENT_BYTES
    return {
      ...rangeOf(round, group.partitions.indexOf(partition)),
      objectId: objectId ?? this.objectId(group, round),
      footerPosition,
      objectSizeBytes: footerPosition + FOOTER_BYTES,
    }
  }

  /** @throws AssertionError when `found` is not that extent */
  expect(found: unknown, partition: number, round: number, objectId?: string): void {
    if (found instanceof Error) throw found
    assert.deepEqual({ ...(found as object) }, this.extent(partition, round, objectId))
  }

  objectId(group: Group, round: number): string {
    const id = new Uint8Array(UUID_BYTES)
    putObjectId(new DataView(id.buffer), group, round)
    return formatUuid(id)
  }

  /** The request of addObjects() that appends a round to some partitions of one shard. */
  commit(
    partitions: readonly number[],
    round: number,
    objectId: string,
  ): { objects: NewObject[]; terms: PartitionTerms[] } {
    const extents = partitions.map((partition, at) => {
      return { topicPartition: this.tp(partition), ...rangeOf(round, at) }
    })
    const footerPosition = extents.length * EXTENT_BYTES
    const terms = [{ term: TERM, startOffset: round * OFFSETS }]
    return {
      objects: [{ objectId, footerPosition, sizeBytes: footerPosition + FOOTER_BYTES, extents }],
      terms: extents.map(({ topicPartition }) => ({ topicPartition, terms })),
    }
  }
}

/** When a round begins, in milliseconds since the epoch. */
export function timeOf(round: number): number {
  return FIRST_ROUND_AT + round * ROUND_MS
}

/** A UUID of version 7, as the store makes them: the time, then bits that do not compress. */
export function putObjectId(id: DataView, { number }: Group, round: number): void {
  const time = timeOf(round) + number
  const noise = mix(mix(round) + number)
  id.setUint16(0, Math.floor(time / 2 ** 32))
  id.setUint32(2, time >>> 0)
  id.setUint16(6, 0x7000)
  id.setUint32(8, (noise & 0x3fffffff) | 0x80000000)
  id.setUint32(12, mix(~noise))
}

/** Spreads 32 bits. */
export function mix(bits: number): number {
  const once = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b)
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35)
  return (twice ^ (twice >>> 16)) >>> 0
}

/** @param at the extent's place in its object */
function rangeOf(round: number, at: number): Omit<NewObject['extents'][number], 'topicPartition'> {
  return {
    baseOffset: round * OFFSETS,
    lastOffset: round * OFFSETS + OFFSETS - 1,
    maxTimestamp: timeOf(round) + at,
    position: at * EXTENT_BYTES,
    sizeBytes: EXTENT_BYTES,
  }
}
