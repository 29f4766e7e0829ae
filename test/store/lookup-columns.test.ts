/**
 * Goal: batches of lookups, in objects and in columns, answer as findByOffset does, wherever the
 * rows are, and keep their promises about errors and the caller's arrays.
 * Method: seeded histories of appends, replacements, truncations, flushes and compactions. The
 * answers are also compared with listExtents, which shares no search with them.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  ExtentColumns,
  type ExtentLocation,
  Metastore,
  MetastoreError,
  type MetastoreOptions,
  ReadReplica,
  type TopicPartition,
} from '../../src/index.ts'
import { Random } from '../support/random.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { TestCluster } from './cluster/test-cluster.ts'

const TOPIC = '11111111-1111-4111-8111-111111111111'
const TPS: readonly TopicPartition[] = [0, 1, 2, 3, 4].map(partition => ({
  topicId: TOPIC,
  partition,
}))
const [TP] = TPS
const UNKNOWN: TopicPartition = { topicId: TOPIC, partition: 99 }
const QUERIES = 100

const directory = await temporaryDirectory()
after(() => rm(directory, { recursive: true }))

function open(options: Partial<MetastoreOptions> = {}): Promise<Metastore> {
  return Metastore.open({
    ...{ dataDir: join(directory, randomUUID()), objectStore: `memory:${randomUUID()}` },
    ...{ shards: 2, workers: 1, durability: 'os', garbageIntervalMs: null, ...options },
  })
}

/** Writes logs with extents of uneven sizes; in every other partition offsets pass 2^32. */
class History {
  readonly random: Random
  readonly #store: Metastore
  readonly #next = TPS.map(() => 0)

  constructor(store: Metastore, seed: number) {
    this.#store = store
    this.random = new Random(seed)
  }

  async append(topicPartition: TopicPartition, count: number): Promise<void> {
    const { partition } = topicPartition
    const startOffset = this.#next[partition]
    const ids = await this.#store.preregisterObjects(topicPartition, count)
    const objects = ids.map(objectId => {
      const baseOffset = this.#next[partition]
      const isHuge = partition % 2 === 1 && this.random.below(20) === 0
      this.#next[partition] += 1 + this.random.below(isHuge ? 2 ** 31 : 8)
      return this.#object(objectId, topicPartition, baseOffset, this.#next[partition] - 1)
    })
    const terms = [{ topicPartition, terms: [{ term: 1, startOffset }] }]
    await this.#store.addObjects({ objects, terms }, { onMisaligned: 'reject' })
  }

  #object(objectId: string, topicPartition: TopicPartition, baseOffset: number, last: number) {
    const position = this.random.below(100_000)
    const sizeBytes = 1 + this.random.below(100_000)
    const range = { baseOffset, lastOffset: last, maxTimestamp: 1.7e12 + this.random.below(1e9) }
    const extents = [{ topicPartition, ...range, position, sizeBytes }]
    const footerPosition = position + sizeBytes
    return { objectId, footerPosition, sizeBytes: footerPosition + 9, extents }
  }

  async fill(): Promise<void> {
    for (const tp of TPS) await this.append(tp, tp.partition === 4 ? 3 : 250)
  }

  async step(): Promise<void> {
    const store = this.#store
    const { random } = this
    const tp = TPS[random.below(TPS.length)]
    const { extents } = await store.listExtents(tp, { limit: 100_000 })
    const at = random.below(extents.length)
    const kind = random.below(12)
    if (kind < 3 || extents.length < 3) await this.append(tp, 1 + random.below(200))
    else if (kind < 5) await store.setStartOffset(tp, extents[at >> 2].lastOffset)
    else if (kind < 8) await store.flush()
    else if (kind < 9) await store.compact()
    else {
      const replaced = extents.slice(Math.max(1, at), at + 2 + random.below(6))
      const [objectId] = await store.preregisterObjects(tp, 1)
      const { lastOffset } = replaced[replaced.length - 1]
      await store.replaceObjects({
        objects: [this.#object(objectId, tp, replaced[0].baseOffset, lastOffset)],
        expectedEpochs: [{ topicPartition: tp, epoch: 0 }],
      })
    }
  }
}

function textOf(answer: ExtentLocation | MetastoreError): unknown {
  return answer instanceof MetastoreError ? `${answer.code}: ${answer.message}` : answer
}

/** Asks at the edges of extents, in what was truncated, past the end and in an unknown partition. */
async function expectSameAnswers(
  reader: Metastore | ReadReplica,
  random: Random,
  columns: ExtentColumns,
): Promise<void> {
  const query = { limit: 100_000, includeObject: true }
  const logs = await Promise.all(TPS.map(tp => reader.listExtents(tp, query)))
  const queries = Array.from({ length: QUERIES }, () => {
    const tp = TPS[random.below(TPS.length)]
    const { extents } = logs[tp.partition]
    const { baseOffset, lastOffset } = extents[random.below(extents.length)]
    const end = extents[extents.length - 1].lastOffset + 1
    const offsets = [baseOffset, lastOffset, lastOffset + 1, baseOffset >>> 3, end]
    const topicPartition = random.below(50) === 0 ? UNKNOWN : tp
    const offset = offsets[random.below(random.below(8) === 0 ? 5 : 3)]
    return {
      topicPartition: random.below(2) ? reader.route(topicPartition) : topicPartition,
      offset,
    }
  })
  const partitions = queries.map(({ topicPartition }) => topicPartition)
  const offsets = Float64Array.from(queries, ({ offset }) => offset)
  // The first batch may find its blocks cold; the second one finds what the cache has kept.
  for (const options of [undefined, undefined, { timeoutMs: 60_000 }]) {
    await reader.findByOffsetsInto(partitions, offsets, columns, options)
    const together = await reader.findByOffsets(queries, options)
    assert.equal(columns.length, QUERIES)
    for (const [row, { topicPartition, offset }] of queries.entries()) {
      const alone = await reader.findByOffset(topicPartition, offset).catch(error => error)
      assert.deepEqual(textOf(columns.errors.get(row) ?? columns.location(row)), textOf(alone))
      assert.deepEqual(textOf(together[row]), textOf(alone))
      const listed = logs[topicPartition.partition]?.extents.find(one => one.lastOffset >= offset)
      if (listed === undefined) assert.ok(alone instanceof MetastoreError)
      else {
        const { object, ...extent } = listed
        const sizes = { footerPosition: object?.footerPosition, objectSizeBytes: object?.sizeBytes }
        assert.deepEqual(alone, { ...extent, ...sizes })
      }
    }
  }
}

const CASES: [seed: number, options: Partial<MetastoreOptions>][] = [
  [1, {}],
  [2, { shards: 1 }],
  [3, { blockCacheBytesMax: 0 }],
  [4, { blockCacheBytesMax: 50_000 }],
]
for (const [seed, options] of CASES) {
  test(`batches answer as single lookups do: seed ${seed}, ${JSON.stringify(options)}`, async () => {
    await using store = await open(options)
    const history = new History(store, seed * 7919)
    const columns = new ExtentColumns(QUERIES + 1)
    await history.fill()
    // With a snapshot, tables keep the replaced versions of extents too.
    using _ = seed % 2 === 0 ? store.records('any').snapshot(TP) : undefined
    for (let round = 0; round < 5; round++) {
      await expectSameAnswers(store, history.random, columns)
      for (let step = 0; step < 7; step++) await history.step()
    }
  })
}

test('a read replica answers batches, from the bucket and then from its cache', async () => {
  const objectStore = `memory:${randomUUID()}`
  await using store = await open({ objectStore })
  const history = new History(store, 5)
  await history.fill()
  for (let step = 0; step < 10; step++) await history.step()
  await store.flush()
  const dataDir = join(directory, 'replica')
  await using replica = await ReadReplica.open({ dataDir, objectStore, clusterId: store.clusterId })
  await expectSameAnswers(replica, history.random, new ExtentColumns(QUERIES))
})

test('every node of a cluster sees the truncation that was just acknowledged', async () => {
  await using cluster = await TestCluster.start(4, { shards: 2 })
  const history = new History(cluster.node(1), 6)
  await history.append(TP, 30)
  const { extents } = await cluster.node(1).listExtents(TP)
  const nodes = [...cluster.nodes.values()]
  for (const [i, { baseOffset }] of extents.entries()) {
    await nodes[i % nodes.length].setStartOffset(TP, baseOffset)
    const reads = nodes.map(async node => {
      const columns = new ExtentColumns(2)
      await node.findByOffsetsInto([TP, UNKNOWN], [0, 0], columns)
      return [columns.baseOffsets[0], columns.errors.get(1)?.code]
    })
    for (const found of await Promise.all(reads)) {
      assert.deepEqual(found, [baseOffset, 'MISSING_PARTITION'])
    }
  }
})

test('memory answers a batch before the call returns, unless a write may change it', async () => {
  await using store = await open({ shards: 1 })
  const history = new History(store, 7)
  for (const _ of ['level 1', 'level 0', 'memtable']) {
    await store.flush()
    await history.append(TP, 300)
  }
  const { extents } = await store.listExtents(TP)
  const wanted = extents.map(({ baseOffset }) => baseOffset)
  const partitions = wanted.map(() => store.partition(TOPIC, 0))
  const columns = new ExtentColumns(wanted.length)
  // Cold batches make the thread skip the cache for a while.
  for (let i = 0; i < 40; i++) await store.findByOffsetsInto(partitions, wanted, columns)
  columns.baseOffsets.fill(-1)
  const atOnce = store.findByOffsetsInto(partitions, wanted, columns)
  assert.equal(columns.length, wanted.length)
  assert.deepEqual([...columns.baseOffsets], wanted)
  await atOnce

  const truncated = store.setStartOffset(TP, wanted[1])
  const offsets = [wanted[0], wanted[2]]
  const waiting = store.findByOffsetsInto(partitions.slice(0, 2), offsets, columns)
  offsets.fill(wanted[9])
  assert.equal(columns.length, 0)
  await assert.rejects(store.findByOffsetsInto([TP], [0], columns), {
    code: 'INVALID_REQUEST',
    message: /columns are in use/,
  })
  await Promise.all([truncated, waiting])
  assert.deepEqual([...columns.baseOffsets.subarray(0, columns.length)], [wanted[1], wanted[2]])
})

test('a row that has failed shows nothing of the call before', async () => {
  await using store = await open()
  await new History(store, 8).append(TP, 1)
  const columns = new ExtentColumns(2)
  await store.findByOffsetsInto([TP, TP], [0, 0], columns)
  await store.findByOffsetsInto([TP, TP], [0, 1000], columns)
  assert.deepEqual([...columns.errors.keys()], [1])
  assert.deepEqual([columns.baseOffsets[1], columns.sizesBytes[1]], [Number.NaN, Number.NaN])
  assert.throws(() => columns.objectId(1), { code: 'OUT_OF_RANGE' })
  await store.findByOffsetsInto([TP], [0, -1], columns)
  assert.equal(columns.errors.size, 0)
  assert.throws(() => columns.location(1), /row must be an integer from 0 to 0, not 1/)
})

test('a route of another store is routed again, and a changed copy is its own partition', async () => {
  await using store = await open({ shards: 1 })
  await using other = await open({ shards: 7 })
  await new History(store, 9).fill()
  const columns = new ExtentColumns(TPS.length)
  const routes = TPS.map(tp => other.route(tp))
  assert.ok(routes.some(({ shard }) => shard > 0))
  await store.findByOffsetsInto(routes, new Float64Array(TPS.length), columns)
  assert.equal(columns.errors.size, 0)
  await store.findByOffsetsInto([{ ...store.route(TP), partition: 99 }], [0], columns)
  assert.equal(columns.errors.get(0)?.code, 'MISSING_PARTITION')
})

test('malformed arguments are refused by name, and a closed store answers nothing', async () => {
  const store = await open()
  const columns = new ExtentColumns(2)
  const refusals: [unknown[], RegExp][] = [
    [[TP, [0], columns], /partitions must be an array/],
    [[[TP, null], [0, 0], columns], /partitions\[1\] must be \{topicId, partition\}/],
    [[[TP], new Int32Array(1), columns], /offsets must be a Float64Array or an array/],
    [[[TP, TP], [0], columns], /2 partitions, but only 1 offsets/],
    [[[TP, TP], Float64Array.of(0, 0.5), columns], /offsets\[1\] must be an integer/],
    [[[TP, TP, TP], [0, 0, 0], columns], /3 partitions, but the columns have 2 rows/],
    [[[TP], [0], {}], /columns must be an ExtentColumns/],
    [[[], [], columns, { consistancy: 'stale' }], /did you mean consistency/],
  ]
  for (const [args, message] of refusals) {
    const call = store.findByOffsetsInto(...(args as Parameters<typeof store.findByOffsetsInto>))
    await assert.rejects(call, { code: 'INVALID_REQUEST', message })
  }
  for (const capacity of [0, 1.5, 1_000_001]) {
    assert.throws(() => new ExtentColumns(capacity), /capacity must be an integer from 1 to/)
  }
  assert.throws(() => store.route({ topicId: 'x', partition: 0 }), /topicPartition.topicId/)
  await store.close()
  await assert.rejects(store.findByOffsetsInto([TP], [0], columns), { code: 'CLOSED' })
})
