/** Fills a released broker for the kept store `expiry`, with what later rules of deletion meet. */
import assert from 'node:assert/strict'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { call } from '../cluster/calls.ts'
import { newProducerId, produce } from '../model/calls.ts'
import { withClient } from '../support/wire-client.ts'
import { create } from '../topic-calls.ts'

export const DAY_MS = 86_400_000
const BROKER_RESOURCE = 4

/** Each has three records of one key, which are a day old. */
export const TOPICS = {
  /** Its own config asks for compaction. */
  latest: { 'cleanup.policy': 'compact' },
  /** It inherits a retention of an hour. */
  timed: { 'retention.bytes': '-1' },
  /** It inherits a limit of one byte. */
  sized: { 'retention.ms': '-1' },
  /** Every release deletes its records. */
  short: { 'retention.ms': '1000' },
} as const

const OF_BROKERS = {
  'log.retention.ms': '3600000',
  'log.retention.bytes': '1',
  'producer.id.expiration.ms': '1',
}

/** Without members, in the topic `orders`. @param offsets by partition */
export async function commit(address: string, groupId: string, offsets: number[]): Promise<void> {
  const partitions = offsets.map((committedOffset, partitionIndex) => {
    return { partitionIndex, committedOffset }
  })
  const request = { groupId, topics: [{ name: 'orders', partitions }] }
  const { topics } = await call(address, 'OffsetCommit', 7, request)
  assert.equal(topics[0].partitions[0].errorCode, ERROR.NONE)
}

/**
 * The group `reports` has the offset 30, of today, and 20, of nine days ago. `empty` has had none
 * for a day.
 * @param setDay moves the clock of the process to so many days from today
 */
export async function writeExpiry(address: string, setDay: (day: number) => void): Promise<void> {
  setDay(-9)
  await withClient(address, client => create(client, 'orders', 2))
  await commit(address, 'reports', [10, 20])
  setDay(-4)
  await commit(address, 'reports', [25])
  setDay(-1)
  await commit(address, 'empty', [1])
  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0 }] }]
  await call(address, 'OffsetDelete', 0, { groupId: 'empty', topics })
  const timestamps = [Date.now()]
  setDay(0)
  await commit(address, 'reports', [30])
  await withClient(address, async client => {
    const producer = { producerId: await newProducerId(client), producerEpoch: 0 }
    for (const [name, configs] of Object.entries(TOPICS)) {
      assert.equal(await create(client, name, 1, configs), ERROR.NONE)
      for (let baseSequence = 0; baseSequence < 3; baseSequence++) {
        const bytes = batchBytes({ timestamps, keys: ['table'], ...producer, baseSequence })
        const batch = { topic: { name, topicId: '' }, partition: 0, bytes }
        assert.equal((await produce(client, 9, [batch]))[0].errorCode, ERROR.NONE)
      }
    }
  })
  const configs = Object.entries(OF_BROKERS).map(([name, value]) => ({ name, value }))
  const resources = [{ resourceType: BROKER_RESOURCE, resourceName: '', configs }]
  const { responses } = await call(address, 'IncrementalAlterConfigs', 1, { resources })
  assert.equal(responses[0].errorCode, ERROR.NONE)
}
