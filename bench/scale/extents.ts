/**
 * The extents of the suite `scale`, as functions of a partition and an index, so that any answer
 * can be checked. An extent has 1 to 199 records of about 300 bytes, and a partition gets four
 * extents a second. Sizes and times vary, because regular rows would compress far too well.
 */
import type { Metastore, TopicPartition } from '../../src/index.ts'
import { callInFlight } from '../harness/in-flight.ts'

export const TOPIC_ID = '3c9e51a7-64d2-4b08-a5f3-7e10d8b2c946'
/** The average number of offsets in an extent. */
export const OFFSETS = 100
export const OBJECT_PARTITIONS = 50
const RECORD_BYTES = 300
const FIRST_TIMESTAMP = 1.75e12
const INTERVAL_MS = 250
const FOOTER_BYTES_AN_EXTENT = 48
const PREREGISTER_MAX = 64
const LAYOUTS = 61

/** The size of a store, in which all partitions have the same length. */
export interface Shape {
  readonly partitions: number
  /** Extents in each partition. */
  readonly length: number
}

/** 30 bits that look random. */
export function noiseOf(partition: number, index: number): number {
  let bits = Math.imul(partition + 1, 0x2c1b3c6d) + Math.imul(index, 0x297a2d39)
  bits = Math.imul(bits ^ (bits >>> 16), 0x45d9f3b)
  bits = Math.imul(bits ^ (bits >>> 16), 0x45d9f3b)
  return (bits ^ (bits >>> 16)) >>> 2
}

export function baseOffsetOf(partition: number, index: number): number {
  return index === 0 ? 0 : index * OFFSETS + (noiseOf(partition, index) % OFFSETS)
}

export function recordsOf(partition: number, index: number): number {
  return baseOffsetOf(partition, index + 1) - baseOffsetOf(partition, index)
}

export function timestampOf(partition: number, index: number): number {
  return FIRST_TIMESTAMP + index * INTERVAL_MS + ((noiseOf(partition, index) >> 8) % INTERVAL_MS)
}

export function sizeOf(partition: number, index: number): number {
  return recordsOf(partition, index) * RECORD_BYTES + (noiseOf(partition, index) >> 22)
}

export function partitionsOf(count: number): TopicPartition[] {
  return Array.from({ length: count }, (_, partition) => ({ topicId: TOPIC_ID, partition }))
}

/** Splits the partitions into groups that share their objects. A group belongs to one shard. */
export function groupsOf(
  store: Metastore,
  partitions: number,
  width: number = OBJECT_PARTITIONS,
): TopicPartition[][] {
  const shards: TopicPartition[][] = []
  for (const one of partitionsOf(partitions)) {
    const shard = store.shardOf(one)
    shards[shard] ??= []
    shards[shard].push(one)
  }
  return shards.flatMap(all =>
    Array.from({ length: Math.ceil(all.length / width) }, (_, i) =>
      all.slice(i * width, (i + 1) * width),
    ),
  )
}

/** Commits one object, which has the extent `index` of each partition in the group. */
export async function commit(
  store: Metastore,
  group: readonly TopicPartition[],
  objectId: string,
  index: number,
): Promise<void> {
  const request = requestOf(group, objectId, index)
  await store.addObjects(request, { onMisaligned: 'reject', overload: 'wait' })
}

/** Appends the extents `from` to `end` - 1, with `inFlight` commits in flight for each group. */
export async function append(
  store: Metastore,
  groups: readonly (readonly TopicPartition[])[],
  [from, end]: readonly [number, number],
  inFlight = 4,
): Promise<void> {
  const appendTo = async (group: readonly TopicPartition[]): Promise<void> => {
    for (let index = from; index < end; ) {
      const count = Math.min(PREREGISTER_MAX, end - index)
      const ids = await store.preregisterObjects(group[0], count, { overload: 'wait' })
      while (ids.length > 0) {
        await Promise.all(ids.splice(0, inFlight).map(id => commit(store, group, id, index++)))
      }
    }
  }
  await Promise.all(groups.map(appendTo))
}

/** Ways to split the partitions of one shard into random groups, as a broker's objects have. */
export function layoutsOf(partitions: number, width: number): TopicPartition[][][] {
  const all = partitionsOf(partitions)
  return Array.from({ length: LAYOUTS }, (_, n) => {
    const mixed = all.toSorted((a, b) => noiseOf(a.partition, n) - noiseOf(b.partition, n))
    return Array.from({ length: Math.ceil(partitions / width) }, (_, i) =>
      mixed.slice(i * width, (i + 1) * width).sort((a, b) => a.partition - b.partition),
    )
  })
}

/** As append() in one shard, but each index has the groups of the next layout. */
export async function appendMixed(
  store: Metastore,
  layouts: readonly TopicPartition[][][],
  [from, end]: readonly [number, number],
  inFlight = 4,
): Promise<void> {
  const [groups] = layouts
  const idsOf = ([first]: TopicPartition[]): Promise<string[]> =>
    store.preregisterObjects(first, end - from, { overload: 'wait' })
  const ids = (await Promise.all(groups.map(idsOf))).flat()
  await callInFlight(ids.length, inFlight * groups.length, i => {
    const index = from + Math.floor(i / groups.length)
    return commit(store, layouts[index % layouts.length][i % groups.length], ids[i], index)
  })
}

function requestOf(
  group: readonly TopicPartition[],
  objectId: string,
  index: number,
): Parameters<Metastore['addObjects']>[0] {
  let footerPosition = 0
  const extents = group.map(topicPartition => {
    const { partition } = topicPartition
    const position = footerPosition
    const sizeBytes = sizeOf(partition, index)
    footerPosition += sizeBytes
    return {
      topicPartition,
      baseOffset: baseOffsetOf(partition, index),
      lastOffset: baseOffsetOf(partition, index + 1) - 1,
      maxTimestamp: timestampOf(partition, index),
      position,
      sizeBytes,
    }
  })
  const sizeBytes = footerPosition + FOOTER_BYTES_AN_EXTENT * group.length
  return {
    objects: [{ objectId, footerPosition, sizeBytes, extents }],
    terms: extents.map(({ topicPartition, baseOffset }) => ({
      topicPartition,
      terms: [{ term: 1, startOffset: baseOffset }],
    })),
  }
}
