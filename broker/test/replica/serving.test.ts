/**
 * Goal: a replica serves what its source has shipped and nothing else, sends no consumer back, and
 * changes nothing of the source.
 * Method: one source and one replica for all cases, over the wire.
 * @slow
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import {
  createTopic,
  deleteRecords,
  deleteTopic,
  fetch,
  listOffset,
  produce,
  TIME,
} from '../model/calls.ts'
import { NEVER_MS } from '../support/kit.ts'
import { WireClient } from '../support/wire-client.ts'
import { DAY_MS, groupsOf, valuesOf } from '../testing/support.ts'
import { configure, create, describeTopics, grow, remove } from '../topic-calls.ts'
import { commit, committed, type Replica, read, Scene } from './scene.ts'

let scene: Scene
let replica: Replica

before(async () => {
  scene = await Scene.start()
  replica = await scene.startReplica()
})
after(() => scene[Symbol.asyncDispose]())

test('a replica has the topics, ids, configs and bytes of its source', async () => {
  const topic = await scene.topic('same', 'a', 'b', 'c')
  const { client } = scene.source
  assert.equal(await grow(client, 'same', 3), ERROR.NONE)
  assert.equal(await configure(client, 'same', 'max.message.bytes', '5000'), ERROR.NONE)
  await replica.refresh()
  assert.deepEqual(await describeTopics(replica.client), await describeTopics(client))
  const wanted = [0, 2].map(partition => ({ topic, partition, offset: 0 }))
  const [here, there] = [await fetch(replica.client, 16, wanted), await fetch(client, 16, wanted)]
  assert.deepEqual(here, there)
  assert.equal(here[0].highWatermark, 3)
  for (const time of [TIME.EARLIEST, TIME.LATEST, TIME.GREATEST, 0]) {
    const expected = await listOffset(client, topic, 0, time)
    assert.deepEqual(await listOffset(replica.client, topic, 0, time), expected)
  }
  const { results } = await replica.client.call('DescribeLogDirs', 4, {
    topics: [{ topic: 'same', partitions: [0] }],
  })
  const sizeBytes = Buffer.concat(here[0].records).length
  assert.equal(results[0].topics[0].partitions[0].partitionSize, sizeBytes)
})

test('a record is served only when its commit is in the bucket', async () => {
  const topic = await scene.topic('shipped', 'a')
  await scene.write(topic, 'b')
  await replica.refresh()
  assert.deepEqual(await read(scene.source, topic, 0), [0, 1])
  assert.deepEqual(await read(replica, topic, 0), [0])
  await scene.ship()
  await replica.refresh()
  assert.deepEqual(await read(replica, topic, 0), [0, 1])
})

test('a consumer that is ahead of the replica waits, and is not sent back', async () => {
  const topic = await scene.topic('ahead', 'a')
  await replica.refresh()
  await scene.write(topic, 'b', 'c', 'd')
  assert.deepEqual(await read(replica, topic, 3), [])
  const partitions = [{ partition: 0, currentLeaderEpoch: 77, leaderEpoch: 1 }]
  const { topics } = await replica.client.call('OffsetForLeaderEpoch', 4, {
    ...{ replicaId: -1, topics: [{ topic: 'ahead', partitions }] },
  })
  const [{ errorCode, leaderEpoch, endOffset }] = topics[0].partitions
  assert.deepEqual([errorCode, leaderEpoch, endOffset >= 4], [ERROR.NONE, 1, true])
  const waiting = read(replica, topic, 3, NEVER_MS)
  await scene.ship()
  await replica.refresh()
  assert.deepEqual(await waiting, [3])
})

test('a replica has no leader epochs', async () => {
  await scene.topic('epochs', 'a')
  await replica.refresh()
  const metadata = await replica.client.call('Metadata', 12, {
    ...{ topics: null, allowAutoTopicCreation: false },
    ...{ includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false },
  })
  const all = metadata.topics.flatMap(({ partitions }) => partitions)
  assert.deepEqual(new Set(all.map(one => `${one.leaderId} ${one.leaderEpoch}`)), new Set(['1 -1']))
  const wanted = { partitionIndex: 0, currentLeaderEpoch: 77, timestamp: TIME.EARLIEST }
  const { topics } = await replica.client.call('ListOffsets', 8, {
    ...{ replicaId: -1, isolationLevel: 0 },
    topics: [{ name: 'epochs', partitions: [{ ...wanted, maxNumOffsets: 1 }] }],
  })
  const [{ errorCode, offset, leaderEpoch }] = topics[0].partitions
  assert.deepEqual([errorCode, offset, leaderEpoch], [ERROR.NONE, 0, -1])
})

test('deleted records and topics go, and a name can come again', async t => {
  const old = await scene.topic('again', 'a', 'b', 'c')
  await replica.refresh()
  assert.deepEqual(await read(replica, old, 0), [0, 1, 2])
  await deleteRecords(scene.source.client, old, 0, 2)
  await scene.ship()
  await replica.refresh()
  assert.equal(await read(replica, old, 1), ERROR.OFFSET_OUT_OF_RANGE)
  assert.equal((await listOffset(replica.client, old, 0, TIME.EARLIEST)).offset, 2)

  const client = await WireClient.connect(replica.broker.address)
  t.after(() => client.close())
  const waiting = read({ client }, old, 3, NEVER_MS)
  await deleteTopic(scene.source.client, old)
  await replica.refresh()
  assert.equal(await waiting, ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  await scene.topic('again', 'new')
  await replica.refresh()
  assert.deepEqual(await valuesOf(replica.broker, 'again'), ['new'])
})

test('requests that write are refused, and only leases reach the bucket', async () => {
  const topic = await scene.topic('kept', 'a')
  await replica.refresh()
  const { client } = replica
  const topicsBefore = await describeTopics(client)
  const [sent] = await produce(client, 9, [{ topic, partition: 0, bytes: batchBytes() }])
  assert.match(sent.errorMessage ?? '', /read replica; write to the cluster [\da-f-]{36}$/)
  const partitions = [{ partitionIndex: 0, offset: 1 }]
  const request = { timeoutMs: 30_000, topics: [{ name: 'kept', partitions }] }
  const resources = [{ resourceType: 2, resourceName: 'kept', configs: [] }]
  const altered = await client.call('AlterConfigs', 2, { resources, validateOnly: false })
  const codes = [
    sent.errorCode,
    (await client.call('DeleteRecords', 2, request)).topics[0].partitions[0].errorCode,
    altered.responses[0].errorCode,
    await create(client, 'other', 1),
    await grow(client, 'kept', 2),
    await configure(client, 'kept', 'retention.ms', '1'),
    await remove(client, 'kept'),
  ]
  assert.deepEqual(codes, Array(7).fill(ERROR.POLICY_VIOLATION))
  const { errorCode } = await client.call('InitProducerId', 4, {
    ...{ transactionalId: 'one', transactionTimeoutMs: 1000, producerId: -1, producerEpoch: -1 },
  })
  assert.equal(errorCode, ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
  const { topics } = await client.call('Metadata', 9, {
    ...{ topics: [{ ...topic, name: 'other' }], allowAutoTopicCreation: true },
    ...{ includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false },
  })
  assert.equal(topics[0].errorCode, ERROR.UNKNOWN_TOPIC_OR_PARTITION)
  assert.deepEqual(await describeTopics(client), topicsBefore)
  assert.deepEqual(await read(replica, topic, 0), [0])
  assert.ok(scene.written.length > 0)
  for (const key of scene.written) assert.match(key, /^shard\/[\w-]+\/lease\//)
})

test('groups belong to the replica, and know a topic that it has not seen yet', async () => {
  const topic = await scene.topic('grouped', 'a', 'b')
  await commit(scene.source, 'there', topic, 1)
  await scene.ship()
  assert.deepEqual(await committed(replica, 'there', topic), [ERROR.NONE, -1])
  assert.deepEqual(await read(replica, topic, 0), [0, 1])
  await commit(replica, 'here', await scene.topic('committed'), 0)
  await commit(replica, 'here', topic, 2)
  assert.deepEqual(await committed(replica, 'here', topic), [ERROR.NONE, 2])
  assert.deepEqual(await groupsOf(replica.client), ['here'])
  assert.deepEqual(await groupsOf(scene.source.client), ['there'])
})

test('the calls for tests read, disturb and expire groups, but write no record', async () => {
  const { broker } = replica
  assert.equal(await create(scene.source.client, 'called', 1), ERROR.NONE)
  const topic = { name: 'called', topicId: '' }
  await scene.write(topic, 'a')
  await scene.ship()
  await replica.refresh()
  await assert.rejects(broker.produce('called', [{ value: 'b' }]), {
    code: 'READ_ONLY',
    message: /this broker is a read replica/,
  })
  await commit(replica, 'idle', topic, 1)
  await broker.consumed('idle', 'called')
  broker.fault({ api: 'ListGroups', error: 'COORDINATOR_NOT_AVAILABLE' })
  assert.deepEqual(await groupsOf(replica.client), [])
  assert.ok((await groupsOf(replica.client)).includes('idle'))
  await broker.advanceTime(30 * DAY_MS)
  assert.deepEqual(await groupsOf(replica.client), [])
  assert.deepEqual(await valuesOf(broker, 'called'), ['a'], "retention is the source's matter")
})

test('a replica looks at the bucket by itself, and wakes the fetches that wait', async () => {
  const topic = await createTopic(scene.source.client, 'woken', 1)
  const lively = await scene.startReplica({ refreshIntervalMs: 20 })
  assert.deepEqual(await read(lively, topic, 0), [])
  const waiting = read(lively, topic, 0, NEVER_MS)
  await scene.write(topic, 'a')
  await scene.ship()
  assert.deepEqual(await waiting, [0])
})
