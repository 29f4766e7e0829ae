/**
 * Goal: a broker that only believes that it leads changes nothing, and sends no consumer back.
 * Method: the leader is cut off from the others, and has an election timeout that outlasts the test.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { until } from '../support/wire-client.ts'
import { call, commit, committed, create, endOf, read, send, TIMEOUT } from './calls.ts'
import { Members } from './members.ts'

test('a leader that is cut off serves old records, and nothing else', TIMEOUT, async () => {
  await using members = await Members.open(true)
  const [old, ...others] = await Promise.all(
    [600_000, 300, 300].map((electionTimeoutMs, i) => {
      const metastore = members.metastoreOf(i + 1, { electionTimeoutMs, heartbeatIntervalMs: 50 })
      return members.start(i + 1, { metastore: { ...metastore, shards: 1 } })
    }),
  )
  // Only Raft is to be so patient. The broker keeps its usual limits.
  Object.defineProperty(old.store, 'electionTimeoutMs', { value: 1000 })
  const leads = async (): Promise<boolean> => old.store.leaderOf(0)?.nodeId === 1
  await until('broker 1 leads', leads)
  const topic = await create(old.address, 'topic')
  assert.equal((await send(old.address, topic)).errorCode, ERROR.NONE)
  assert.equal(await commit(old.address, 'group', 'topic', 1), ERROR.NONE)
  const { term } = old.store.leaderOf(0) ?? { term: 0 }

  members.cut(true)
  const leader = (): string | undefined =>
    others.find(({ store }, i) => store.leaderOf(0)?.nodeId === i + 2)?.address
  await until('another broker leads', async () => leader() !== undefined)
  const next = leader() ?? ''
  for (const baseOffset of [1, 2]) {
    assert.deepEqual(await send(next, topic), { errorCode: 0, baseOffset })
  }
  assert.equal(await commit(next, 'group', 'topic', 3), ERROR.NONE)

  assert.equal((await read(old.address, topic, 0)).records.length, 1)
  const epochs = [{ topic: 'topic', partitions: [{ partition: 0, leaderEpoch: term }] }]
  const deleted = [{ name: 'topic', partitions: [{ partitionIndex: 0, offset: -1 }] }]
  const [beyond, end, epochEnd, deletion] = await Promise.all([
    read(old.address, topic, 3),
    endOf(old.address, 'topic'),
    call(old.address, 'OffsetForLeaderEpoch', 4, { topics: epochs }),
    call(old.address, 'DeleteRecords', 2, { topics: deleted }),
  ])
  for (const one of [
    beyond,
    end,
    epochEnd.topics[0].partitions[0],
    deletion.topics[0].partitions[0],
  ]) {
    assert.equal(one.errorCode, ERROR.NOT_LEADER_OR_FOLLOWER)
  }
  assert.ok(await leads())

  const sending = send(old.address, topic)
  const committing = commit(old.address, 'group', 'topic', 2)
  // By the end of this request's wait for the registry, the commit's is over too.
  await call(old.address, 'Metadata', 9, { topics: [] })
  members.cut(false)
  assert.equal((await sending).errorCode, ERROR.REQUEST_TIMED_OUT)
  assert.notEqual(await committing, ERROR.NONE)

  await until('broker 1 leads in a new term', async () => {
    return (await leads()) && old.store.leaderOf(0)?.term !== term
  })
  assert.deepEqual(await endOf(old.address, 'topic'), { errorCode: 0, offset: 3 })
  assert.deepEqual(await committed(old.address, 'group', 'topic'), { offset: 3 })

  // The write of a former leader that has reached the new one.
  await others[0].store.setStartOffset({ topicId: topic.topicId, partition: 0 }, 2)
  assert.deepEqual(await endOf(old.address, 'topic', -2), { errorCode: 0, offset: 2 })
})
