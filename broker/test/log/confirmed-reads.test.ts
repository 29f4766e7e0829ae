/**
 * Goal: an answer that moves a consumer comes only from a confirmed leader, and no other answer
 * pays for a confirmation.
 * Method: the handlers of a broker that takes itself for one of a cluster. A deposed one believes
 * in another term than the metastore has.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Leadership } from '../../src/cluster/leadership.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import type { BrokerContext } from '../../src/requests/context.ts'
import { listOffsets, offsetForLeaderEpoch } from '../../src/requests/offsets.ts'
import { TIME } from '../model/calls.ts'
import { append, fetchAll, offsetsOf } from './fetches.ts'
import { newBroker, newClient, openStorage, type Storage, TOPIC_ID, withCalls } from './storage.ts'

function memberOf({ store, newLogs }: Storage, isDeposed: boolean): BrokerContext {
  const members = store.members().map(member => ({ ...member, port: 1 }))
  const leadership = new Leadership(withCalls(store, { members: () => members }), 1)
  const term = (store.leaderOf(0)?.term ?? 0) - Number(isDeposed)
  const logs = newLogs({}, { leaderOf: () => ({ nodeId: 1, term }) })
  return { ...newBroker(store, logs, 1), leadership }
}

async function codeOf(broker: BrokerContext, offset: number): Promise<number> {
  return (await fetchAll(broker, [{ partition: 0, offset }]))[0].errorCode
}

async function list(broker: BrokerContext, timestamp: number): Promise<number[]> {
  const partitions = [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp, maxNumOffsets: 1 }]
  const request = { replicaId: -1, isolationLevel: 0, topics: [{ name: 'topic', partitions }] }
  const answer = await listOffsets.handle(broker, request, newClient(8))
  return answer?.topics[0].partitions.flatMap(one => [one.errorCode, one.offset]) ?? []
}

async function endOfEpoch(broker: BrokerContext, leaderEpoch: number): Promise<number[]> {
  const partitions = [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch }]
  const request = { replicaId: -1, topics: [{ topic: 'topic', partitions }] }
  const answer = await offsetForLeaderEpoch.handle(broker, request, newClient(4))
  return answer?.topics[0].partitions.flatMap(one => [one.errorCode, one.endOffset]) ?? []
}

test('a deposed leader serves its old records, and sends no consumer back', async () => {
  await using storage = await openStorage()
  const successor = storage.newLogs()
  await append(successor, 0, 2)
  const deposed = memberOf(storage, true)
  const { term } = await deposed.logs.open(TOPIC_ID, 0)
  await append(successor, 0, 3)
  const [old] = await fetchAll(deposed, [{ partition: 0, offset: 0 }])
  assert.deepEqual(offsetsOf(old), [0, 1])
  assert.equal(await codeOf(deposed, 2), ERROR.NONE)
  assert.equal(await codeOf(deposed, 4), ERROR.NOT_LEADER_OR_FOLLOWER)
  const refused = [ERROR.NOT_LEADER_OR_FOLLOWER, -1]
  for (const time of [...Object.values(TIME), 0])
    assert.deepEqual(await list(deposed, time), refused)
  assert.deepEqual(await endOfEpoch(deposed, term), refused)
})

test('a confirmed leader answers, with the start that a former leader has set', async () => {
  await using storage = await openStorage()
  await append(storage.newLogs(), 0, 3)
  const leader = memberOf(storage, false)
  const { term, handle } = await leader.logs.open(TOPIC_ID, 0)
  assert.equal(await codeOf(leader, 4), ERROR.OFFSET_OUT_OF_RANGE)
  assert.deepEqual(await endOfEpoch(leader, term), [ERROR.NONE, 3])
  await handle.setStartOffset(2)
  assert.deepEqual(await list(leader, TIME.EARLIEST), [ERROR.NONE, 2])
  assert.equal(await codeOf(leader, 1), ERROR.OFFSET_OUT_OF_RANGE)
})

test('a leader that is deposed while it reads its replica gives no offset', async t => {
  await using storage = await openStorage()
  await append(storage.newLogs(), 0, 3)
  const leader = memberOf(storage, false)
  const log = await leader.logs.open(TOPIC_ID, 0)
  const { term, handle } = log
  for (const [read, request] of [
    ['getTermForOffset', () => list(leader, TIME.EARLIEST)],
    ['getEndOffsetForTerm', () => endOfEpoch(leader, term)],
  ] as const) {
    const depose = async (): Promise<number> => {
      t.mock.method(storage.store, 'leaderOf', () => ({ nodeId: 2, term: term + 1 }))
      return 0
    }
    Object.assign(log, { handle: withCalls(handle, { [read]: depose }) })
    assert.deepEqual(await request(), [ERROR.NOT_LEADER_OR_FOLLOWER, -1])
    t.mock.reset()
  }
})
