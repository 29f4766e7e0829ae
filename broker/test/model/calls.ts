/** What the tests ask a broker for, with one partition for each item of a request. */
import assert from 'node:assert/strict'
import type { ResponseOf } from '../../src/protocol/apis.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import type { WireClient } from '../support/wire-client.ts'

export interface Topic {
  readonly name: string
  readonly topicId: string
}

/** Its records stay for ever, whatever their timestamps. */
export async function createTopic(
  client: WireClient,
  name: string,
  numPartitions: number,
): Promise<Topic> {
  const configs = [{ name: 'retention.ms', value: '-1' }]
  const { topics } = await client.call('CreateTopics', 7, {
    topics: [{ name, numPartitions, replicationFactor: 1, assignments: [], configs }],
    ...{ timeoutMs: 30_000, validateOnly: false },
  })
  const [{ errorCode, topicId }] = topics
  assert.equal(errorCode, ERROR.NONE, 'the topic was created')
  return { name, topicId }
}

export async function newProducerId(client: WireClient): Promise<number> {
  const { errorCode, producerId } = await client.call('InitProducerId', 4, {
    ...{ transactionalId: null, transactionTimeoutMs: 0, producerId: -1, producerEpoch: -1 },
  })
  assert.equal(errorCode, ERROR.NONE)
  return producerId
}

export interface ProducedBatch {
  readonly topic: Topic
  readonly partition: number
  readonly bytes: Buffer
}

type Produced = ResponseOf<'Produce'>['responses'][number]['partitionResponses'][number]

/** Sends one request at once. @returns the outcome of each batch */
export async function produce(
  client: WireClient,
  version: number,
  batches: readonly ProducedBatch[],
): Promise<Produced[]> {
  const topicData = batches.map(({ topic, partition, bytes }) => ({
    name: topic.name,
    partitionData: [{ index: partition, records: [bytes] }],
  }))
  const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData }
  const { responses } = await client.call('Produce', version, request)
  return responses.map(({ partitionResponses }) => partitionResponses[0])
}

export interface WantedRecords {
  readonly topic: Topic
  readonly partition: number
  readonly offset: number
  /** The limit of this partition. Default 1 MB. */
  readonly sizeBytesMax?: number
}

export interface FetchLimits {
  /** Default 0. */
  readonly maxWaitMs?: number
  /** Of the whole answer. Default 10 MB. */
  readonly maxBytes?: number
}

export type Fetched = ResponseOf<'Fetch'>['responses'][number]['partitions'][number]

/** @returns the answer for each partition */
export async function fetch(
  client: WireClient,
  version: number,
  wanted: readonly WantedRecords[],
  { maxWaitMs = 0, maxBytes = 10_000_000 }: FetchLimits = {},
): Promise<Fetched[]> {
  const topics = wanted.map(({ topic, partition, offset, sizeBytesMax = 1_000_000 }) => ({
    topic: topic.name,
    topicId: topic.topicId,
    partitions: [
      {
        ...{ partition, fetchOffset: offset, partitionMaxBytes: sizeBytesMax },
        ...{ currentLeaderEpoch: -1, lastFetchedEpoch: -1, logStartOffset: -1 },
      },
    ],
  }))
  const { errorCode, responses } = await client.call('Fetch', version, {
    ...{ replicaId: -1, maxWaitMs, minBytes: 1, maxBytes, isolationLevel: 0, topics },
    ...{ sessionId: 0, sessionEpoch: -1, forgottenTopicsData: [], rackId: '' },
  })
  assert.equal(errorCode, ERROR.NONE)
  return responses.map(({ partitions }) => partitions[0])
}

/** Special times of listOffset(). */
export const TIME = { LATEST: -1, EARLIEST: -2, GREATEST: -3 } as const

/** @param timestamp milliseconds since the epoch, or one of TIME */
export async function listOffset(
  client: WireClient,
  topic: Topic,
  partitionIndex: number,
  timestamp: number,
): Promise<{ offset: number; timestamp: number }> {
  const partitions = [{ partitionIndex, currentLeaderEpoch: -1, timestamp, maxNumOffsets: 1 }]
  const request = { replicaId: -1, isolationLevel: 0, topics: [{ name: topic.name, partitions }] }
  const { topics } = await client.call('ListOffsets', 8, request)
  const [{ errorCode, offset, timestamp: found }] = topics[0].partitions
  assert.equal(errorCode, ERROR.NONE)
  return { offset, timestamp: found }
}

/** @returns the new start of the partition */
export async function deleteRecords(
  client: WireClient,
  topic: Topic,
  partitionIndex: number,
  offset: number,
): Promise<number> {
  const partitions = [{ partitionIndex, offset }]
  const request = { timeoutMs: 30_000, topics: [{ name: topic.name, partitions }] }
  const { topics } = await client.call('DeleteRecords', 2, request)
  const [{ errorCode, lowWatermark }] = topics[0].partitions
  assert.equal(errorCode, ERROR.NONE)
  return lowWatermark
}

export async function deleteTopic(client: WireClient, { name, topicId }: Topic): Promise<void> {
  const { responses } = await client.call('DeleteTopics', 5, {
    ...{ topics: [{ name, topicId }], topicNames: [name], timeoutMs: 30_000 },
  })
  assert.equal(responses[0].errorCode, ERROR.NONE)
}
