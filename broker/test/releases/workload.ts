/** What is written to a released broker for its kept store `topics`, and how that is read. */
import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytesAt, lastOffsetAt } from '../../src/protocol/record-batch.ts'
import { batchBytes } from '../batches.ts'
import {
  createTopic,
  deleteRecords,
  deleteTopic,
  fetch,
  listOffset,
  newProducerId,
  produce,
  TIME,
  type Topic,
} from '../model/calls.ts'
import { WireClient } from '../support/wire-client.ts'
import { configure, describeTopics, grow, type TopicState } from '../topic-calls.ts'

const GROUP = 'kitchen'
/** Batches of the producer in each partition that it writes to, and records in each. */
export const BATCHES = 6
export const RECORDS = 2

export interface PartitionContents {
  readonly start: number
  readonly end: number
  /** In base64. */
  readonly batches: readonly string[]
}

export interface TopicContents extends TopicState {
  readonly logs: readonly PartitionContents[]
}

export interface Written {
  readonly producerId: number
  readonly topics: readonly TopicContents[]
  readonly commits: readonly string[]
}

/** Sends a producer's batch of this number, which always has the same bytes. @returns its offset */
export async function send(
  client: WireClient,
  topic: Topic,
  partition: number,
  producerId: number,
  number: number,
): Promise<number> {
  const bytes = batchBytes({
    timestamps: Array.from({ length: RECORDS }, (_, i) => 1000 * number + i),
    value: Buffer.from(`batch ${number} for ${topic.name}-${partition}`),
    ...{ keys: ['table'], producerId, producerEpoch: 0, baseSequence: number * RECORDS },
    ...(number === 1 && { codec: [1, (records: Buffer) => gzipSync(records)] as const }),
  })
  const [{ errorCode, baseOffset }] = await produce(client, 9, [{ topic, partition, bytes }])
  assert.equal(errorCode, ERROR.NONE)
  return baseOffset
}

/**
 * `orders` is grown and configured, loses its first records, and keeps an empty partition. `again`
 * is deleted and created anew, and `gone` only deleted. A flush falls between the batches.
 */
export async function writeTopics(address: string, flush: () => Promise<void>): Promise<Written> {
  const client = await WireClient.connect(address)
  const producerId = await newProducerId(client)
  for (const name of ['again', 'gone']) {
    const topic = await createTopic(client, name, 2)
    await send(client, topic, 0, producerId, 0)
    await deleteTopic(client, topic)
  }
  const orders = await createTopic(client, 'orders', 2)
  const again = await createTopic(client, 'again', 1)
  assert.equal(await grow(client, 'orders', 4), ERROR.NONE)
  for (let number = 0; number < BATCHES; number++) {
    for (const partition of [0, 1, 2]) await send(client, orders, partition, producerId, number)
    await send(client, again, 0, producerId, number)
    if (number === 2) await flush()
  }
  assert.equal(await configure(client, 'orders', 'max.message.bytes', '123456'), ERROR.NONE)
  assert.equal(await deleteRecords(client, orders, 1, 5), 5)
  assert.equal(await deleteRecords(client, orders, 2, BATCHES * RECORDS), BATCHES * RECORDS)
  const partitions = [3, 7].map((committedOffset, partitionIndex) => ({
    ...{ partitionIndex, committedOffset, committedLeaderEpoch: -1, commitTimestamp: -1 },
    committedMetadata: `note ${partitionIndex}`,
  }))
  await client.call('OffsetCommit', 7, {
    ...{ groupId: GROUP, generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null },
    ...{ retentionTimeMs: -1, topics: [{ name: 'orders', partitions }] },
  })
  const written = { producerId, topics: await readTopics(client), commits: await commits(client) }
  assert.equal(written.commits.length, partitions.length)
  client.close()
  return written
}

export async function readTopics(client: WireClient): Promise<TopicContents[]> {
  const topics: TopicContents[] = []
  for (const topic of await describeTopics(client)) {
    const logs: PartitionContents[] = []
    while (logs.length < topic.partitions) logs.push(await readLog(client, topic, logs.length))
    topics.push({ ...topic, logs })
  }
  return topics
}

async function readLog(
  client: WireClient,
  topic: Topic,
  partition: number,
): Promise<PartitionContents> {
  const { offset: start } = await listOffset(client, topic, partition, TIME.EARLIEST)
  const { offset: end } = await listOffset(client, topic, partition, TIME.LATEST)
  const batches: string[] = []
  for (let offset = start; offset < end; ) {
    const [{ errorCode, records }] = await fetch(client, 12, [{ topic, partition, offset }])
    const bytes = Buffer.concat(records)
    assert.ok(bytes.length > 0, `${topic.name}-${partition} at ${offset}: error ${errorCode}`)
    for (let at = 0; at < bytes.length; at += batchBytesAt(bytes, at)) {
      batches.push(bytes.toString('base64', at, at + batchBytesAt(bytes, at)))
      offset = lastOffsetAt(bytes, at) + 1
    }
  }
  return { start, end, batches }
}

/** What the group has committed. */
export async function commits(client: WireClient): Promise<string[]> {
  const request = { groupId: GROUP, topics: null, groups: [], requireStable: false }
  const { errorCode, topics } = await client.call('OffsetFetch', 7, request)
  assert.equal(errorCode, ERROR.NONE)
  const lines = topics.flatMap(({ name, partitions }) =>
    partitions.map(of => `${name}-${of.partitionIndex}: ${of.committedOffset} ${of.metadata}`),
  )
  return lines.sort()
}
