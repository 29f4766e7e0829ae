/** Many topics of one size, which are created, counted and deleted together. */
import { addressText } from '../../../src/main/net/options.ts'
import type { ResponseOf } from '../../src/protocol/apis.ts'
import { entryOf } from '../../test/history/collections.ts'
import { END, type WireClient, withClient } from '../../test/support/wire-client.ts'
import { check } from '../../test/support/wire-records.ts'

export interface Shape {
  readonly topics: number
  /** The partitions of each topic. */
  readonly partitions: number
}

export interface Place {
  readonly topic: string
  readonly partition: number
  /** The address of its leader; undefined: it has none. */
  readonly leader: string | undefined
}

/** Apache Kafka rejects a request with 10 000 partitions. */
const CREATED_AT_ONCE = 5000
const TIMEOUT = { timeoutMs: 60_000 }

export function namesOf({ topics }: Shape): string[] {
  return Array.from({ length: topics }, (_, i) => `wide-${i}`)
}

export async function createAll(address: string, shape: Shape): Promise<void> {
  const rest = {
    numPartitions: shape.partitions,
    replicationFactor: 1,
    assignments: [],
    configs: [],
  }
  const topics = namesOf(shape).map(name => ({ name, ...rest }))
  const step = Math.ceil(CREATED_AT_ONCE / shape.partitions)
  for (let at = 0; at < topics.length; at += step) {
    const request = { topics: topics.slice(at, at + step), validateOnly: false, ...TIMEOUT }
    const answer = await withClient(address, client => client.call('CreateTopics', 4, request))
    for (const { errorCode } of answer.topics) check(errorCode)
  }
}

export async function deleteAll(address: string, shape: Shape): Promise<void> {
  const { responses } = await withClient(address, client =>
    client.call('DeleteTopics', 5, { topics: [], topicNames: namesOf(shape), ...TIMEOUT }),
  )
  for (const { errorCode } of responses) check(errorCode)
}

export function metadataOfAll(client: WireClient): Promise<ResponseOf<'Metadata'>> {
  return client.call('Metadata', 12, {
    ...{ topics: null, allowAutoTopicCreation: false },
    ...{ includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false },
  })
}

/** All partitions of the cluster. */
export async function placesOf(address: string): Promise<Place[]> {
  const { brokers, topics } = await withClient(address, metadataOfAll)
  const addresses = new Map(brokers.map(broker => [broker.nodeId, addressText(broker)]))
  return topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex: partition, leaderId }) => {
      return { topic: name ?? '', partition, leader: addresses.get(leaderId) }
    }),
  )
}

/** The messages of all topics, by the ends of their partitions. */
export async function countAll(address: string): Promise<number> {
  let count = 0
  for (const [leader = address, places] of groupBy(await placesOf(address), one => one.leader)) {
    const topics = Array.from(
      groupBy(places, one => one.topic),
      ([name, own]) => {
        return {
          name,
          partitions: own.map(({ partition }) => ({ partitionIndex: partition, ...END })),
        }
      },
    )
    const answer = await withClient(leader, client =>
      client.call('ListOffsets', 5, { replicaId: -1, isolationLevel: 0, topics }),
    )
    for (const { errorCode, offset } of answer.topics.flatMap(({ partitions }) => partitions)) {
      check(errorCode)
      count += offset
    }
  }
  return count
}

/** Node 20 has no Map.groupBy(). */
export function groupBy<T, K>(items: readonly T[], keyOf: (item: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>()
  for (const item of items) entryOf(groups, keyOf(item), (): T[] => []).push(item)
  return groups
}
