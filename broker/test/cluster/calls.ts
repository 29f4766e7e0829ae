/** What the tests of clusters ask one of the brokers, each over a connection of its own. */
import assert from 'node:assert/strict'
import type { BrokerCluster } from '../../src/index.ts'
import type { ResponseOf } from '../../src/protocol/apis.ts'
import { batchBytes, type NewBatch } from '../batches.ts'
import { createTopic, type Fetched, fetch, produce, type Topic } from '../model/calls.ts'
import { call } from '../support/kit.ts'
import { until, withClient } from '../support/wire-client.ts'

export { call }

export const TIMEOUT = { timeout: 120_000 }
/** For the waits of the calls for tests, on a slow machine. */
export const PATIENT = { timeoutMs: 60_000 }

export function create(address: string, name: string, partitions = 1): Promise<Topic> {
  return withClient(address, client => createTopic(client, name, partitions))
}

export async function createWith(
  address: string,
  name: string,
  numPartitions: number,
  replicationFactor: number,
): Promise<Topic> {
  const topics = [{ name, numPartitions, replicationFactor }]
  const [{ errorCode, topicId }] = (await call(address, 'CreateTopics', 7, { topics })).topics
  assert.equal(errorCode, 0)
  return { name, topicId }
}

export async function partitionsAt(
  address: string,
  name: string,
): Promise<ResponseOf<'Metadata'>['topics'][number]['partitions']> {
  return (await call(address, 'Metadata', 9, { topics: [{ name }] })).topics[0].partitions
}

/** @param lists by partition; undefined: it is left out @returns the error codes */
export async function reassign(
  address: string,
  name: string,
  lists: readonly (number[] | null | undefined)[],
  allowReplicationFactorChange = true,
): Promise<number[]> {
  const partitions = lists.flatMap((replicas, partitionIndex) =>
    replicas === undefined ? [] : [{ partitionIndex, replicas }],
  )
  const request = { allowReplicationFactorChange, topics: [{ name, partitions }] }
  const { responses } = await call(address, 'AlterPartitionReassignments', 1, request)
  return responses[0].partitions.map(({ errorCode }) => errorCode)
}

export async function leaderAt(cluster: BrokerCluster, name: string, index = 0): Promise<string> {
  return cluster.addresses[(await cluster.leaderOf(name, index)) - 1]
}

export async function send(
  address: string,
  topic: Topic,
  partition = 0,
  batch: NewBatch = {},
): Promise<{ errorCode: number; baseOffset: number }> {
  const batches = [{ topic, partition, bytes: batchBytes(batch) }]
  const [{ errorCode, baseOffset }] = await withClient(address, one => produce(one, 9, batches))
  return { errorCode, baseOffset }
}

export async function read(
  address: string,
  topic: Topic,
  offset: number,
  partition = 0,
): Promise<Fetched> {
  return (await withClient(address, one => fetch(one, 13, [{ topic, partition, offset }])))[0]
}

export async function endOf(
  address: string,
  name: string,
  timestamp = -1,
): Promise<{ errorCode: number; offset: number }> {
  const topics = [{ name, partitions: [{ partitionIndex: 0, timestamp }] }]
  const answer = await call(address, 'ListOffsets', 7, { replicaId: -1, topics })
  const [{ errorCode, offset }] = answer.topics[0].partitions
  return { errorCode, offset }
}

/** Commits an offset of partition 0, without being a member. @returns the error code */
export async function commit(
  address: string,
  groupId: string,
  name: string,
  committedOffset: number,
): Promise<number> {
  const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset }] }]
  const request = { groupId, generationIdOrMemberEpoch: -1, topics }
  return (await call(address, 'OffsetCommit', 7, request)).topics[0].partitions[0].errorCode
}

/** The offset of partition 0, or else the error code. */
export async function committed(
  address: string,
  groupId: string,
  name: string,
): Promise<{ offset: number } | { errorCode: number }> {
  const request = { groupId, topics: [{ name, partitionIndexes: [0] }] }
  const { errorCode, topics } = await call(address, 'OffsetFetch', 5, request)
  return errorCode === 0 ? { offset: topics[0].partitions[0].committedOffset } : { errorCode }
}

/** The ids of the brokers that one of them lists. */
export async function listedBy(address: string): Promise<number[]> {
  return (await call(address, 'Metadata', 9, { topics: [] })).brokers.map(({ nodeId }) => nodeId)
}

export async function whenListed(address: string, ids: readonly number[]): Promise<void> {
  await until(`the brokers are ${ids}`, async () => `${await listedBy(address)}` === `${ids}`)
}

/** The name of a group that has this coordinator. */
export async function groupAt(cluster: BrokerCluster, id: number, prefix: string): Promise<string> {
  for (let i = 0; ; i++) if ((await cluster.coordinatorOf(prefix + i)) === id) return prefix + i
}
