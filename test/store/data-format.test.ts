/**
 * Goal: `dataFormatMax` holds a cluster on an older data format, for as long as one member or read
 * replica has it. test/releases/held-format.test.ts lets an older release open such a cluster.
 * Method: the format before the newest one, and the versions of the tables in the bucket.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { tableVersionOf } from '../../src/codec/table/table-format.ts'
import { DATA_FORMAT_DEFAULT, VERSION } from '../../src/codec/versions.ts'
import { Metastore, ReadReplica } from '../../src/index.ts'
import { SILENT } from '../../src/main/base/logger.ts'
import { dump, load } from '../main/cli/offline/dumping.ts'
import { tableVersionsOf } from '../support/table-versions.ts'
import { directoryInMemory } from '../support/temporary-directory.ts'
import { TestBucket } from '../support/test-bucket.ts'
import { until } from '../support/until.ts'
import { TestCluster } from './cluster/test-cluster.ts'
import { lookOften } from './format-looks.ts'

const OLD = DATA_FORMAT_DEFAULT - 1
const HOLD = { dataFormatMax: OLD }
const TP = { topicId: randomUUID(), partition: 0 }

const directory = await directoryInMemory()
after(() => rm(directory, { recursive: true }))

lookOften()

function placeIn(objectStore = new TestBucket()) {
  return { dataDir: join(directory, randomUUID()), objectStore, workers: 1 }
}

const formatOf = async (store: Metastore): Promise<number> => (await store.status()).dataFormat
const rises = (store: Metastore): Promise<void> =>
  until('the format has risen', async () => (await formatOf(store)) === DATA_FORMAT_DEFAULT)

async function expectHeldBy(store: Metastore, names: RegExp): Promise<void> {
  await until(`${names} holds the format`, async () => {
    const { dataFormat, dataFormatHolders = [] } = await store.status()
    assert.ok(dataFormat <= OLD, 'the format has risen')
    const holders = dataFormatHolders.map(one => `${one.name} ${one.version} ${one.dataFormatMax}`)
    return dataFormat === OLD && names.test(holders.join().replaceAll(` ${VERSION} ${OLD}`, ''))
  })
}

async function flushRow(store: Metastore): Promise<void> {
  await store.records('r').put(TP, randomUUID(), Uint8Array.of(1))
  await store.flush()
}

test('a new store keeps the older format until the option is removed', async () => {
  const options = { ...placeIn(), shards: 1, garbageIntervalMs: null }
  await using held = await Metastore.open({ ...options, ...HOLD })
  await expectHeldBy(held, /^node 1$/)
  const { objectStore: bucket } = options
  const looks = (): number => bucket.count({ method: 'get', key: /cluster\.json$/ })
  const [looksBefore, listsBefore] = [looks(), bucket.count({ method: 'list' })]
  await until('the node has looked often', () => looks() > looksBefore + 24)
  const lists = bucket.count({ method: 'list' }) - listsBefore
  assert.ok(lists > 0 && lists < (looks() - looksBefore) / 3, `${lists} listings`)
  await flushRow(held)
  await flushRow(held)
  await held.compact()
  assert.deepEqual(await tableVersionsOf(options, held.clusterId), [tableVersionOf(OLD)])
  await held.close()

  await using store = await Metastore.open(options)
  await rises(store)
  assert.deepEqual((await store.status()).dataFormatHolders, [])
  await flushRow(store)
  const both = [OLD, DATA_FORMAT_DEFAULT].map(tableVersionOf)
  assert.deepEqual(await tableVersionsOf(options, store.clusterId), both)
})

test('one member holds the format, also while it is down', async () => {
  await using cluster = await TestCluster.start(3, { shards: 1, durability: 'os', ...HOLD })
  const free = { dataFormatMax: DATA_FORMAT_DEFAULT }
  await cluster.close(3)
  for (const nodeId of [1, 2]) {
    await cluster.close(nodeId)
    await cluster.open(nodeId, free)
  }
  for (const node of cluster.nodes.values()) await expectHeldBy(node, /^node 3$/)
  await cluster.open(3, free)
  for (const node of cluster.nodes.values()) await rises(node)
})

test('a new cluster logs advice only about members that have started', async () => {
  const advised: string[] = []
  const info = ({ waitsFor }: { waitsFor?: string[] }): void => {
    if (waitsFor !== undefined) advised.push(waitsFor.join())
  }
  const options = { shards: 1, durability: 'os', logger: { ...SILENT, info } } as const
  for (const [third, expected] of [
    [{}, []],
    [HOLD, ['node 3']],
  ] as const) {
    await using cluster = await TestCluster.prepare(3, options)
    await Promise.all([1, 2].map(nodeId => cluster.open(nodeId)))
    await until('node 3 is known to be missing', async () => {
      const { dataFormatHolders = [] } = await cluster.node(1).status()
      return dataFormatHolders.map(({ name }) => name).join() === 'node 3'
    })
    await cluster.open(3, third)
    if (third === HOLD) await expectHeldBy(cluster.node(1), /^node 3$/)
    else for (const node of cluster.nodes.values()) await rises(node)
    assert.deepEqual([...new Set(advised)], expected)
  }
})

test('a read replica holds the format until it is closed', async () => {
  const options = { ...placeIn(), shards: 2 }
  await using held = await Metastore.open({ ...options, ...HOLD })
  const { clusterId } = held
  await using replica = await ReadReplica.open({
    ...placeIn(options.objectStore),
    clusterId,
    ...HOLD,
  })
  await expectHeldBy(held, /^node 1,read replica [\w-]+$/)
  await held.close()
  await using store = await Metastore.open(options)
  await expectHeldBy(store, /^read replica [\w-]+$/)
  // The status names the holders before the look that has found them ends.
  const listings = (): number => options.objectStore.count({ method: 'list', key: /lease/ })
  const goal = listings() + 3 * options.shards
  await until('the node has looked again', async () => {
    assert.equal(await formatOf(store), OLD)
    return listings() >= goal
  })
  await replica.close()
  await rises(store)
})

test('the option cannot lower a format, but a load can', async () => {
  const options = { ...placeIn(), shards: 1 }
  await using first = await Metastore.open({ ...options, dataFormatMax: 99 })
  const { clusterId } = first
  await flushRow(first)
  await first.close()

  const warnings: string[] = []
  const logger = { ...SILENT, warn: (_: object, message: string) => warnings.push(message) }
  const late = () => ({ ...placeIn(options.objectStore), ...HOLD, logger })
  await using store = await Metastore.open({ ...late(), ...options })
  await using restored = await Metastore.restore({ ...late(), from: { clusterId } })
  await using _replica = await ReadReplica.open({ ...late(), clusterId })
  for (const one of [store, restored]) assert.equal(await formatOf(one), DATA_FORMAT_DEFAULT)
  const text = `dataFormatMax is ${OLD}, but the cluster already has data format ${DATA_FORMAT_DEFAULT}`
  assert.equal(warnings.filter(one => one.startsWith(text)).length, 3)

  const target = { ...placeIn(), ...HOLD }
  const loadedId = await load(target, await dump(options, clusterId))
  assert.deepEqual(await tableVersionsOf(target, loadedId), [tableVersionOf(OLD)])
  await using loaded = await Metastore.open(target)
  await expectHeldBy(loaded, /^node 1$/)
})

test('a value that is no data format is rejected', () => {
  for (const dataFormatMax of [1, 3.5, '3', null] as number[]) {
    assert.throws(() => Metastore.checkOptions({ ...placeIn(), dataFormatMax }), {
      code: 'INVALID_REQUEST',
      message: /^dataFormatMax must be/,
    })
  }
})
