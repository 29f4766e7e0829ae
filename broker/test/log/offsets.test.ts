/**
 * Goal: a consumer begins where it asks to begin, and learns truly whether its log is that of this
 * broker.
 * Method: ListOffsets and OffsetForLeaderEpoch over a log that was written under several epochs.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LeaderChange, Metastore } from 'waymark'
import type { Logs } from '../../src/log/logs.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import { listOffsets, offsetForLeaderEpoch } from '../../src/requests/offsets.ts'
import { newBatch } from '../batches.ts'
import { newBroker, newClient, openStorage, type Storage, TOPIC_ID } from './storage.ts'

const LATEST = -1
const EARLIEST = -2
const GREATEST = -3
const NOTHING = { errorCode: ERROR.NONE, offset: -1, timestamp: -1, leaderEpoch: -1 }

async function list(
  broker: BrokerContext,
  timestamp: number,
  currentLeaderEpoch = -1,
): Promise<unknown> {
  const partitions = [{ partitionIndex: 0, currentLeaderEpoch, timestamp, maxNumOffsets: 1 }]
  const request = { replicaId: -1, isolationLevel: 0, topics: [{ name: 'topic', partitions }] }
  const answer = await listOffsets.handle(broker, request, newClient(8))
  const { partitionIndex, oldStyleOffsets: _, ...found } = answer?.topics[0].partitions[0] ?? {}
  assert.equal(partitionIndex, 0)
  return found
}

/** An object for each batch. */
async function append(logs: Logs, ...batches: readonly (readonly number[])[]): Promise<void> {
  const log = await logs.open(TOPIC_ID, 0)
  for (const timestamps of batches) await log.append(newBatch({ timestamps }))
}

test('offsets by time, from the tail and from the bucket', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  await append(logs, [1000, 3000], [9000, 5000], [2000, 4000])
  const { term: leaderEpoch } = await logs.open(TOPIC_ID, 0)
  const found = (offset: number, timestamp: number): unknown => ({
    ...{ errorCode: ERROR.NONE, offset, timestamp, leaderEpoch },
  })
  for (const from of [logs, storage.newLogs()]) {
    const broker = newBroker(storage.store, from, 1)
    assert.deepEqual(await list(broker, EARLIEST), found(0, -1))
    assert.deepEqual(await list(broker, -4), found(0, -1))
    assert.deepEqual(await list(broker, LATEST), found(6, -1))
    assert.deepEqual(await list(broker, GREATEST), found(2, 9000))
    assert.deepEqual(await list(broker, 0), found(0, 1000))
    assert.deepEqual(await list(broker, 3000), found(1, 3000))
    assert.deepEqual(await list(broker, 3001), found(2, 9000))
    assert.deepEqual(await list(broker, 9001), NOTHING)
    assert.deepEqual(await list(broker, 2 ** 63), NOTHING)
  }
  const log = await logs.open(TOPIC_ID, 0)
  await log.handle.setStartOffset(3)
  log.onTruncated(3)
  const broker = newBroker(storage.store, logs, 1)
  assert.deepEqual(await list(broker, EARLIEST), found(3, -1))
  assert.deepEqual(await list(broker, 0), found(3, 5000))
  assert.deepEqual(await list(broker, 5001), NOTHING)
  assert.deepEqual(await list(broker, GREATEST), found(3, 5000))
})

test('a batch that cannot be searched is found by its first record', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const log = await logs.open(TOPIC_ID, 0)
  const codec = [1, () => Buffer.from('no compressed data')] as const
  await log.append(newBatch({ timestamps: [1000, 4000], codec }))
  const broker = newBroker(storage.store, logs, 1)
  const found = { errorCode: ERROR.NONE, offset: 0, timestamp: 1000, leaderEpoch: log.term }
  for (const time of [GREATEST, 2000]) assert.deepEqual(await list(broker, time), found)
  assert.deepEqual(await list(broker, 4001), NOTHING)
})

test('an empty log, and errors', async () => {
  await using storage = await openStorage()
  const logs = storage.newLogs()
  const broker = newBroker(storage.store, logs, 1)
  const { term } = await logs.open(TOPIC_ID, 0)
  for (const time of [EARLIEST, LATEST]) {
    assert.deepEqual(await list(broker, time), { ...NOTHING, offset: 0, leaderEpoch: term })
  }
  for (const time of [GREATEST, 0, 1000]) assert.deepEqual(await list(broker, time), NOTHING)
  const refused = { ...NOTHING, errorCode: ERROR.FENCED_LEADER_EPOCH }
  assert.deepEqual(await list(broker, LATEST, term - 1), refused)
  assert.deepEqual(await list(broker, -9), { ...NOTHING, errorCode: ERROR.UNSUPPORTED_VERSION })
})

/** Logs of a broker whose epoch is `term`, whatever that of the metastore is. */
function logsAt(storage: Storage, term: number): Logs {
  const { store } = storage
  const calls: Partial<Metastore> = {
    leaderOf: () => ({ nodeId: 1, term }),
    on: (_: 'leader', _listener: (change: LeaderChange) => void) => store,
    addObjects(request, options) {
      const { leaderTerm, ...others } = options ?? {}
      assert.equal(leaderTerm, term)
      return store.addObjects(request, others)
    },
  }
  return storage.newLogs({}, calls)
}

test('the end of an epoch', async () => {
  await using storage = await openStorage()
  await append(logsAt(storage, 3), [1, 2])
  await append(logsAt(storage, 5), [3], [4])
  await append(logsAt(storage, 6), [5, 6, 7])
  const broker = newBroker(storage.store, logsAt(storage, 9), 1)
  const endOf = async (leaderEpoch: number, currentLeaderEpoch = -1): Promise<unknown[]> => {
    const partitions = [{ partition: 0, currentLeaderEpoch, leaderEpoch }]
    const request = { replicaId: -1, topics: [{ topic: 'topic', partitions }] }
    const answer = await offsetForLeaderEpoch.handle(broker, request, newClient(4))
    const [found] = answer?.topics[0].partitions ?? []
    return [found.errorCode, found.leaderEpoch, found.endOffset]
  }
  assert.deepEqual(await endOf(2), [0, 2, 0], 'older than all')
  assert.deepEqual(await endOf(3), [0, 3, 2])
  assert.deepEqual(await endOf(4), [0, 3, 2])
  assert.deepEqual(await endOf(5), [0, 5, 4])
  assert.deepEqual(await endOf(6), [0, 6, 7], 'the last known one')
  assert.deepEqual(await endOf(8), [0, 8, 7])
  assert.deepEqual(await endOf(9), [0, 9, 7], 'the present one')
  assert.deepEqual(await endOf(10), [0, -1, -1])
  assert.deepEqual(await endOf(5, 6), [ERROR.FENCED_LEADER_EPOCH, -1, -1])
  assert.deepEqual(await endOf(5, 10), [ERROR.UNKNOWN_LEADER_EPOCH, -1, -1])

  const epochs = [EARLIEST, 3, 5, LATEST].map(async time => {
    const { leaderEpoch } = (await list(broker, time)) as { leaderEpoch: number }
    return leaderEpoch
  })
  assert.deepEqual(await Promise.all(epochs), [3, 5, 6, 9])
})
