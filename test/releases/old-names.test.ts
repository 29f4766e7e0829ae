/**
 * Goal: a program that was written for version 0.1.0 gets the answers that it expects.
 * Method: the calls of such a program, with the names of that version.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  Metastore,
  type MetastoreError,
  type PartitionStatus,
  ReadReplica,
  type RestoredDomain,
  serveStatusPage,
} from '../../src/index.ts'
import { WaymarkLevel } from '../../src/level.ts'
import { tlsOf } from '../main/net/members.ts'
import { freePorts } from '../support/free-ports.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const directory = await temporaryDirectory()
after(() => rm(directory, { recursive: true }))

const tp = { topicId: '5d7f3b52-8c1e-4c3a-9b0d-6a1f2e4c7d90', partition: 0 }
const placeOf = (name: string) => ({
  dataDir: join(directory, name),
  objectStore: `file:${join(directory, `${name}-bucket`)}`,
})
const RANGE = { baseOffset: 0, lastOffset: 9, maxTimestamp: 1, position: 0, sizeBytes: 1 }

test('partitions and domains are shards, in options and in results', async () => {
  const place = placeOf('names')
  await using store = await Metastore.open({ ...place, partitions: 3 })
  assert.equal(store.partitionCount, 3)
  await store.records('notes').put(tp, 'key', Buffer.from('value'))
  const partition = store.shardOf(tp)
  await store.flush({ partition: (partition + 1) % 3 })
  assert.equal((await store.status()).partitions[partition].flushedSequence, 0)
  await store.compact({ partition })
  const partitions: PartitionStatus[] = (await store.status()).partitions
  assert.deepEqual(
    partitions.map(one => one.partition),
    [0, 1, 2],
  )
  assert.equal(partitions[partition].flushedSequence, 1)

  const domains = [0, 1, 2].map(domain => ({ domain, sequence: domain === partition ? 1 : 0 }))
  assert.deepEqual((await store.checkpoint('monday')).domains, domains)
  assert.deepEqual((await store.checkpoints())[0].domains, domains)

  const page = await serveStatusPage(store, { port: 0 })
  const served = await (await fetch(new URL('/status', page.url))).json()
  assert.equal((served as { partitions: PartitionStatus[] }).partitions[2].partition, 2)

  const { clusterId } = store
  await using replica = await ReadReplica.open({
    ...place,
    dataDir: join(directory, 'r'),
    clusterId,
  })
  assert.equal(replica.partitionCount, 3)

  const from = { clusterId, at: 'latest' } as const
  const options = { ...place, dataDir: join(directory, 'restored'), partitions: 3, from }
  const restored = await Metastore.restore(options)
  const report: RestoredDomain | undefined = restored.restoreReport?.domains[partition]
  assert.deepEqual([report?.domain, report?.sequence], [partition, 1])
  assert.equal(report?.sourceDomain, restored.restoreReport?.shards[partition].sourceShard)
  await restored.close()
  await (await Metastore.open(options)).close()

  await rm(join(directory, 'names-bucket', 'shard', report?.sourceDomain ?? '', 'manifest'), {
    recursive: true,
  })
  await assert.rejects(
    Metastore.restore({ ...options, dataDir: join(directory, 'damaged') }),
    ({ details }: MetastoreError) => (details as { domain: number }).domain === partition,
  )
})

test('two names with different values are refused', async () => {
  await assert.rejects(Metastore.open({ ...placeOf('both'), partitions: 3, shards: 4 }), {
    message: 'partitions is the old name of shards; give one',
  })
})

test('outcomes name their domain; options of other calls are ignored; add() checks', async () => {
  await using store = await Metastore.open({ ...placeOf('calls'), partitions: 2 })
  const other = { ...tp }
  while (store.shardOf(other) === store.shardOf(tp)) other.partition++
  const [objectId] = await store.preregisterObjects(tp, 1)
  const objects = [
    { objectId, topicPartition: tp },
    { objectId: crypto.randomUUID(), topicPartition: other },
  ].map(({ objectId, topicPartition }) => {
    return { objectId, footerPosition: 1, sizeBytes: 2, extents: [{ topicPartition, ...RANGE }] }
  })
  const terms = [tp, other].map(topicPartition => ({
    topicPartition,
    terms: [{ term: 1, startOffset: 0 }],
  }))
  const options = { consistency: 'leader', minOffset: 0, requestId: crypto.randomUUID() } as const
  const error: MetastoreError = await store
    .addObjects({ objects, terms }, options)
    .catch(error => error)
  const { outcomes } = error.details as { outcomes: { domain: number }[] }
  assert.deepEqual(outcomes.map(({ domain }) => domain).sort(), [0, 1])
  assert.equal((await store.findByOffset(tp, 5, options)).objectId, objectId)
  await store.setStartOffset(tp, 1, options as object)
  await store.flush(options as object)
  await assert.rejects(
    store.getOffsets(tp, { leaderTerm: 1 } as object),
    /unknown field leaderTerm/,
  )

  const builder = store.objectBuilder()
  const id = await builder.objectFor(tp)
  assert.throws(() => builder.add(id, { topicPartition: tp, ...RANGE, baseOffset: 10 }), {
    code: 'INVALID_REQUEST',
  })
})

test('a member listens at one of the members, with a secret and certificates', async () => {
  const members = [{ nodeId: 1, host: '127.0.0.1', port: (await freePorts(1))[0] }]
  const cluster = { nodeId: 1, listen: members[0], members, secret: 'secret', tls: tlsOf('member') }
  await using store = await Metastore.open({ ...placeOf('member'), partitions: 1, cluster })
  assert.equal((await store.status()).network?.incidents.turnedAway, 0)
})

test('waymark/level ignores dataDir, cluster and partitions', async () => {
  const options = { dataDir: '/nowhere', cluster: {}, partitions: 4 }
  await using db = new WaymarkLevel(join(directory, 'level'), options as object)
  await db.put('key', 'value')
  assert.equal(await db.get('key'), 'value')
})
