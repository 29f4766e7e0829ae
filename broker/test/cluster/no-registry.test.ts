/**
 * Goal: while the registry's shard has no leader, known topics work, and nothing is called unknown.
 * Method: each shard has one replica, and the broker that has the registry's is killed.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../../src/index.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { REGISTRY_PARTITION } from '../../src/topics/rows.ts'
import { call, commit, committed, create, endOf, groupAt, read, send, TIMEOUT } from './calls.ts'

test('known topics work from the copy, and clients retry all else', TIMEOUT, async () => {
  await using cluster = await Broker.startCluster({
    ...{ brokers: 2, metastore: { cluster: { replicationFactor: 1 } } },
  })
  const store = cluster.storeOf(1)
  const controller = store.leaderOf(store.shardOf(REGISTRY_PARTITION))?.nodeId ?? 0
  const id = 3 - controller
  const address = cluster.addresses[id - 1]
  // First partitions go to the shards in turn.
  const both = [await create(address, 'a'), await create(address, 'b')]
  const topic = both[(await cluster.leaderOf('a', 0)) === id ? 0 : 1]
  const [group, idle] = [await groupAt(cluster, id, 'g'), await groupAt(cluster, id, 'idle')]
  await cluster.kill(controller)

  const unknown = { name: 'unknown', topicId: crypto.randomUUID() }
  const { NOT_LEADER_OR_FOLLOWER, COORDINATOR_LOAD_IN_PROGRESS } = ERROR
  const known = async (): Promise<void> => {
    assert.deepEqual(await send(address, topic), { errorCode: 0, baseOffset: 0 })
    assert.equal((await read(address, topic, 0)).records.length, 1)
    assert.deepEqual(await endOf(address, topic.name), { errorCode: 0, offset: 1 })
    assert.equal(await commit(address, group, topic.name, 1), ERROR.NONE)
    assert.deepEqual(await committed(address, group, topic.name), { offset: 1 })
  }
  const others = async (): Promise<void> => {
    const wanted = [{ name: topic.name }, { name: unknown.name }]
    const { topics } = await call(address, 'Metadata', 12, { topics: wanted })
    assert.deepEqual(
      topics.map(({ errorCode }) => errorCode),
      [ERROR.NONE, ERROR.LEADER_NOT_AVAILABLE],
    )
    assert.equal((await read(address, unknown, 0)).errorCode, NOT_LEADER_OR_FOLLOWER)
    assert.equal((await endOf(address, unknown.name)).errorCode, NOT_LEADER_OR_FOLLOWER)
    assert.deepEqual(await committed(address, idle, topic.name), {
      errorCode: COORDINATOR_LOAD_IN_PROGRESS,
    })
  }
  const [{ errorCode }] = await Promise.all([send(address, unknown), known(), others()])
  assert.equal(errorCode, NOT_LEADER_OR_FOLLOWER)

  // A change waits for a leader.
  const creating = create(address, 'later')
  await cluster.restart(controller)
  assert.equal((await creating).name, 'later')
})
