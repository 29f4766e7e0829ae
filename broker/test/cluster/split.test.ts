/**
 * Goal: three brokers are split from 3 to 6 shards by the procedure of docs/run/cluster.md, and grow
 * to six that all lead. Clients find every record, group offset and ACL, and no aborted record.
 * Method: the page's commands on a bucket in a directory. KafkaJS writes; it and librdkafka read.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { test } from 'node:test'
import kafkajs, { type Admin, type Kafka } from 'kafkajs'
import type { MetastoreOptions } from 'waymark'
import { Shell, without } from '../../../test/main/cli/shell.ts'
import { snippetsOf } from '../../../test/programs/docs/snippets.ts'
import { until } from '../../../test/support/until.ts'
import type { Broker } from '../../src/index.ts'
import { skipFor } from '../peers.ts'
import { createTopic } from '../support/wire-client.ts'
import { whenListed } from './calls.ts'
import { Members } from './members.ts'

const OPTIONS = { skip: skipFor(without('kcat') || undefined), timeout: 300_000 }
const TOPICS = { orders: {}, fast: { 'waymark.acknowledge': 'log' } }
/** With so many, each of six shards is all but sure to get some. */
const PARTITIONS = Array.from({ length: 48 }, (_, i) => i)
const GROUPS = [...'abcdefghijkl']
const BROKER = { acls: { superUsers: ['User:ANONYMOUS'] }, groupInitialDelayMs: 0 }
const PRODUCER = { createPartitioner: kafkajs.Partitioners.DefaultPartitioner }
const RIGHT = {
  resourceType: kafkajs.AclResourceTypes.TOPIC,
  resourcePatternType: kafkajs.ResourcePatternTypes.LITERAL,
  operation: kafkajs.AclOperationTypes.READ,
  permissionType: kafkajs.AclPermissionTypes.ALLOW,
}

function clientOf({ address }: Broker): Kafka {
  return new kafkajs.Kafka({ brokers: [address], logLevel: kafkajs.logLevel.NOTHING })
}

async function withAdmin<T>(broker: Broker, use: (admin: Admin) => Promise<T>): Promise<T> {
  const admin = clientOf(broker).admin()
  await admin.connect()
  return await use(admin).finally(() => admin.disconnect())
}

/** Sends a record to each partition: to `orders` in a transaction, and with a commit also to `fast`. */
async function send(broker: Broker, end: 'commit' | 'abort' | 'open'): Promise<void> {
  const messages = PARTITIONS.map(partition => ({ partition, value: end }))
  const plain = clientOf(broker).producer({ ...PRODUCER, idempotent: true })
  const producer = clientOf(broker).producer({ ...PRODUCER, transactionalId: end })
  try {
    await Promise.all([plain.connect(), producer.connect()])
    if (end === 'commit') await plain.send({ topic: 'fast', messages })
    const transaction = await producer.transaction()
    await transaction.send({ topic: 'orders', messages })
    if (end !== 'open') await transaction[end]()
  } finally {
    await Promise.all([plain.disconnect(), producer.disconnect()])
  }
}

async function fill(broker: Broker): Promise<void> {
  for (const [topic, configs] of Object.entries(TOPICS)) {
    await createTopic(broker.address, topic, PARTITIONS.length, configs)
  }
  for (const end of ['commit', 'abort', 'open'] as const) await send(broker, end)
  await withAdmin(broker, async admin => {
    const acl = GROUPS.map(name => ({
      ...RIGHT,
      resourceName: 'orders',
      principal: `User:${name}`,
      host: '*',
    }))
    await admin.createAcls({ acl })
    await Promise.all(
      GROUPS.map((groupId, partition) =>
        admin.setOffsets({ groupId, topic: 'orders', partitions: [{ partition, offset: '1' }] }),
      ),
    )
  })
}

async function expectGroupsAndAcls(admin: Admin): Promise<void> {
  const { resources } = await admin.describeAcls(RIGHT)
  const principals = resources[0].acls.map(({ principal }) => principal)
  assert.deepEqual(
    principals.sort(),
    GROUPS.map(name => `User:${name}`),
  )
  for (const [i, groupId] of GROUPS.entries()) {
    const [{ partitions }] = await admin.fetchOffsets({ groupId, topics: ['orders'] })
    assert.equal(partitions.find(({ partition }) => partition === i)?.offset, '1')
  }
}

/** Resolves when each broker leads one shard. */
function whenBalanced(brokers: readonly Broker[]): Promise<void> {
  return until('all brokers lead', () =>
    brokers.every(({ store }) =>
      brokers.every((_, shard) => store.leaderOf(shard)?.nodeId === shard + 1),
    ),
  )
}

test('three brokers are split to six shards, and grow to six brokers', OPTIONS, async () => {
  await using shell = await Shell.open()
  await using before = await Members.open()
  await using after = await Members.open()
  const storeOf = (members: Members, id: number): MetastoreOptions => ({
    ...members.metastoreOf(id, {
      electionTimeoutMs: 1000,
      secret: 'the secret of the members of a test',
    }),
    objectStore: `file:${shell.path('bucket')}`,
  })
  const start = (members: Members, id: number, more = {}): Promise<Broker> =>
    members.start(id, { ...BROKER, metastore: { ...storeOf(members, id), ...more } })
  await writeFile(
    shell.path('new.yaml'),
    JSON.stringify({ ...BROKER, metastore: storeOf(after, 1) }),
  )
  const snippets = snippetsOf(await readFile('docs/run/cluster.md', 'utf8'))
  const commands = snippets.find(({ code }) => code.includes('--split')) ?? assert.fail()

  const old = await Promise.all([1, 2, 3].map(id => start(before, id)))
  await whenBalanced(old)
  await fill(old[0])
  for (const id of [1, 2, 3]) {
    await old[id - 1].close()
    old[id - 1] = await start(before, id)
  }
  await whenBalanced(old)
  await Promise.all(old.map(broker => broker.close()))
  const { code, out, err } = await shell.run(
    commands.code.replace('OLD_ID', old[0].store.clusterId),
  )
  assert.deepEqual([code, err], [0, ''])

  const brokers = [await start(after, 1, { garbageDelayMs: 0 })]
  const [first] = brokers
  brokers.push(...(await Promise.all([2, 3].map(id => start(after, id, { garbageDelayMs: 0 })))))
  assert.deepEqual(first.restored?.gaps, [])
  for (const id of [4, 5, 6]) {
    const added = first.store.changeMembers({ add: [after.member(id)] })
    brokers.push((await Promise.all([start(after, id, { garbageDelayMs: 0 }), added]))[0])
  }
  await whenBalanced(brokers)
  await whenListed(first.address, [1, 2, 3, 4, 5, 6])
  await shell.out(out.match(/waymark-broker retire .*/)?.[0] ?? assert.fail(out))
  await send(first, 'commit')
  await until('the old cluster is collected', async () => {
    await first.store.flush()
    return (await first.store.collectGarbage()).heldBy?.length === 0
  })

  await withAdmin(brokers[5], expectGroupsAndAcls)
  const { topics } = await withAdmin(first, admin => admin.fetchTopicMetadata())
  assert.equal(new Set(topics.flatMap(one => one.partitions.map(({ leader }) => leader))).size, 6)
  // Each of the three old transactions has a record and a marker.
  for (const [topic, next] of [
    ['orders', 6],
    ['fast', 1],
  ] as const) {
    const expected = PARTITIONS.flatMap(one => [`${one}@0=commit`, `${one}@${next}=commit`])
    const flags = `-X isolation.level=read_committed -o beginning -e -q -f '%p@%o=%s '`
    const read = await shell.out(`kcat -C -b ${first.address} -t ${topic} ${flags}`)
    assert.deepEqual(read.trim().split(' ').sort(), expected.sort())
  }
})
