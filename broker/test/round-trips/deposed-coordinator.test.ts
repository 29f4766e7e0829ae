/**
 * Goal: a coordinator that was deposed without knowing it decides nothing from its old replica.
 * Method: broker 1 is cut off, and never steps down by itself. It gets requests that its replica
 * would allow, and is then connected again.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { call, commit, create, TIMEOUT } from '../cluster/calls.ts'
import { Members } from '../cluster/members.ts'
import { until } from '../support/kit.ts'
import { offsetOf, WireProducer } from '../transactions/calls.ts'

const REQUESTS: Record<string, (producer: WireProducer) => Promise<number>> = {
  'a known partition': producer => producer.add('orders', 0),
  'a new partition': producer => producer.add('orders', 1),
  'a new group': producer => producer.addGroup('other'),
  offsets: producer => producer.offset('held', 'orders', 9),
  'a commit': producer => producer.end(true),
}

test('a deposed coordinator serves no fenced producer, and no old offset', TIMEOUT, async t => {
  await using members = await Members.open(true)
  const [old, ...others] = await Promise.all(
    [600_000, 1000, 1000].map((electionTimeoutMs, i) => {
      const metastore = members.metastoreOf(i + 1, { electionTimeoutMs, heartbeatIntervalMs: 50 })
      return members.start(i + 1, { metastore: { ...metastore, shards: 1 } })
    }),
  )
  // Only Raft is to be so patient. The broker keeps its usual limits.
  Object.defineProperty(old.store, 'electionTimeoutMs', { value: 1000 })
  const leads = (): boolean => old.store.leaderOf(0)?.nodeId === 1
  await until(leads)
  await create(old.address, 'orders', 2)
  const producers = await Promise.all(
    Object.keys(REQUESTS).map(async id => {
      const producer = await WireProducer.start(old.address, id)
      t.after(() => producer[Symbol.dispose]())
      await producer.write('orders', id)
      await producer.consume('held', 'orders', 5)
      return producer
    }),
  )
  await until(async () => (await commit(old.address, 'plain', 'orders', 1)) === ERROR.NONE)

  members.cut(true)
  const successor = () => others.find(({ store }, i) => store.leaderOf(0)?.nodeId === i + 2)
  await until('a successor has taken a commit', async () => {
    const next = successor()
    return next && (await commit(next.address, 'plain', 'orders', 2)) === ERROR.NONE
  })
  for (const id of Object.keys(REQUESTS)) {
    using _ = await WireProducer.start(others[0].address, id)
  }

  const topics = [{ name: 'orders', partitionIndexes: [0] }]
  const fetches = [false, true].map(requireStable =>
    call(old.address, 'OffsetFetch', 7, { groupId: 'plain', topics, requireStable }),
  )
  const codes = producers.map(producer => REQUESTS[producer.transactionalId](producer))
  // Each waits in vain for the registry, which gives the requests time for a wrong response.
  for (let i = 0; i < 2; i++) await call(old.address, 'Metadata', 9, { topics: [] })
  assert.ok(leads())
  members.cut(false)
  for (const [i, code] of (await Promise.all(codes)).entries()) {
    assert.notEqual(code, ERROR.NONE, producers[i].transactionalId)
  }
  for (const { errorCode, topics } of await Promise.all(fetches)) {
    if (errorCode === ERROR.NONE) assert.equal(topics[0].partitions[0].committedOffset, 2)
  }
  for (const producer of producers) await producer.reaches('Empty')
  // The leadership may be on its way back to broker 1.
  await until(async () => (await offsetOf(old.address, 'held', 'orders').catch(() => {})) === -1)
})
