/**
 * Goal: FindCoordinator waits for an election, and never tells a group that there is no broker.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { until, WireClient } from '../support/wire-client.ts'
import { call, commit, create, TIMEOUT } from './calls.ts'
import { hideLeader } from './hidden-leader.ts'
import { Members } from './members.ts'

/** @returns broker 1, and a group that another one coordinates */
async function start(members: Members) {
  const [first] = await Promise.all([1, 2, 3].map(id => members.start(id)))
  await create(first.address, 'topic')
  let key = ''
  await until('another broker coordinates a group', async () => {
    key = crypto.randomUUID()
    return (await call(first.address, 'FindCoordinator', 3, { key })).nodeId > 1
  })
  return { first, key }
}

test('a request waits until the coordinator is known', TIMEOUT, async () => {
  await using members = await Members.open()
  const { first, key } = await start(members)
  let looks = 0
  using _ = hideLeader(first.store, () => ++looks === 1)
  const { errorCode, nodeId } = await call(first.address, 'FindCoordinator', 3, { key })
  assert.deepEqual([errorCode, nodeId > 1], [ERROR.NONE, true])
})

test('a broker that is cut off names itself for a group, and refuses it', TIMEOUT, async () => {
  await using members = await Members.open(true)
  const { first, key } = await start(members)
  const { address, store } = first
  members.cut(true)
  const shards = Array.from({ length: store.shardCount }, (_, shard) => shard)
  await until('it knows no leader', async () => shards.every(one => !store.leaderOf(one)))
  const find = async (keyType: number) => {
    const request = { keyType, coordinatorKeys: [key, 'other'] }
    const { coordinators } = await call(address, 'FindCoordinator', 4, request)
    return coordinators.map(({ errorCode, nodeId }) => `${errorCode} ${nodeId}`)
  }
  const none = `${ERROR.COORDINATOR_NOT_AVAILABLE} -1`
  assert.deepEqual(await Promise.all([find(0), find(1)]), [
    ['0 1', '0 1'],
    [none, none],
  ])
  assert.equal(await commit(address, key, 'topic', 1), ERROR.NOT_COORDINATOR)

  // NOT_COORDINATOR would stop librdkafka. The closed connection sends clients to other brokers.
  using client = await WireClient.connect(address)
  const request = { groupId: key, topics: null, groups: [], requireStable: true }
  const fetch = () => client.call('OffsetFetch', 7, request)
  assert.equal((await fetch()).errorCode, ERROR.COORDINATOR_LOAD_IN_PROGRESS)
  await assert.rejects(fetch(), /closed the connection/)
})
