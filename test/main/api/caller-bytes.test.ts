/**
 * Goal: no argument is read after its call has returned, and nothing that a caller got is used again.
 * Method: random calls are made twice. A rude caller overwrites every argument as soon as the call
 * has returned, and every result as soon as it is there. It must get what a polite caller gets: with
 * cold tables, behind writes, on a node that does not lead, on a read replica, and through Level.
 * @slow
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { MessageChannel } from 'node:worker_threads'
import fc from 'fast-check'
import { Metastore, MetastoreError, ReadReplica } from '../../../src/index.ts'
import { WaymarkLevel } from '../../../src/level.ts'
import { TestCluster } from '../../store/cluster/test-cluster.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const ROWS = 2500
const EXTENTS = 60
const TOPIC = '5d7f3b52-8c1e-4c3a-9b0d-6a1f2e4c7d90'
const RUNS = { numRuns: 60, seed: 1 }
/** No block stays in memory: each read of a table waits. */
const COLD = { shards: 1, durability: 'os', blockCacheBytesMax: 0 } as const

const directory = await temporaryDirectory()
after(() => rm(directory, { recursive: true }))

const idOf = (uuid: string) => Buffer.from(uuid.replaceAll('-', ''), 'hex') as unknown as string
const tpOf = (partition = 0) => ({ topicId: idOf(TOPIC), partition })
const keyOf = (n: number) => Buffer.from([1, n >> 8, n])
const bytesOf = (n: number) => Buffer.from(`value ${n}`)
const numbers = (from: number, count: number) => Array.from({ length: count }, (_, i) => from + i)

/** Overwrites all that can be reached from a value. */
function spoil(value: unknown): void {
  if (value instanceof Uint8Array) value.fill(0)
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return
  const fields = value as Record<string, unknown>
  for (const [name, field] of Object.entries(fields)) {
    spoil(field)
    Reflect.set(fields, name, typeof field === 'number' ? 0 : 'spoilt')
  }
  if (Array.isArray(value)) value.length = 0
}

function textOf(value: unknown): string {
  return JSON.stringify(value, function (this: Record<string, unknown>, name, field) {
    const raw = this[name]
    if (raw instanceof MetastoreError) return [raw.code, raw.details]
    if (raw instanceof Uint8Array) return Buffer.from(raw).toString('hex')
    // The order of fields depends on the thread that has answered.
    return field?.constructor === Object
      ? Object.fromEntries(
          Object.keys(field)
            .sort()
            .map(key => [key, field[key]]),
        )
      : field
  })
}

/** A method, and arguments that are made anew for each caller. */
type Call = [target: object, method: string, args: () => unknown[]]

async function answerOf([target, method, argsOf]: Call, isRude: boolean): Promise<string[]> {
  const args = argsOf()
  const result = (target as Record<string, (...args: unknown[]) => unknown>)[method](...args)
  if (isRude) spoil(args)
  const texts: string[] = []
  const take = (value: unknown) => {
    texts.push(textOf(value))
    if (isRude) spoil(value)
    assert.ok(texts.length <= ROWS, 'the iterator does not end')
  }
  if (result instanceof Promise) take(await result.catch(error => error))
  else for await (const item of result as AsyncIterable<unknown>) take(item)
  return texts
}

async function expectSameAnswers(call: Call): Promise<void> {
  const rude = await answerOf(call, true)
  assert.deepEqual(rude, await answerOf(call, false), call[1])
}

async function addRequest(store: Metastore, partition: number, from: number, count: number) {
  const ids = await store.preregisterObjects(tpOf(partition), count)
  return () => ({
    objects: ids.map((id, i) => {
      const offsets = { baseOffset: (from + i) * 10, lastOffset: (from + i) * 10 + 9 }
      const place = { maxTimestamp: 1000 + i, position: 0, sizeBytes: 100 }
      const extents = [{ topicPartition: tpOf(partition), ...offsets, ...place }]
      return { objectId: idOf(id), footerPosition: 100, sizeBytes: 110, extents }
    }),
    terms: [{ topicPartition: tpOf(partition), terms: [{ term: 1, startOffset: from * 10 }] }],
  })
}

async function fill(store: Metastore): Promise<void> {
  const puts = numbers(0, ROWS).map(n => ({
    type: 'put' as const,
    key: keyOf(n),
    value: bytesOf(n),
  }))
  await store.records('notes').batch(tpOf(), puts)
  await store.addObjects((await addRequest(store, 0, 0, EXTENTS))())
  await store.flush()
}

const row = fc.nat(ROWS)
const choice = fc.record({ pick: fc.nat(), a: row, b: row, reverse: fc.boolean() })
type Choice = { pick: number; a: number; b: number; reverse: boolean }

function readsOf(store: Metastore | ReadReplica, { a, b, reverse }: Choice): Call[] {
  const notes = store.records('notes')
  const offset = a % (EXTENTS * 10)
  const options = () => ({ timeoutMs: 60_000 })
  const keys = () => numbers(a, b).map(keyOf)
  const spec = () => ({ topicPartition: tpOf(), offset })
  return [
    [notes, 'get', () => [tpOf(), keyOf(a)]],
    [notes, 'getMany', () => [tpOf(), keys(), options()]],
    [notes, 'hasMany', () => [tpOf(), keys()]],
    [
      notes,
      'scan',
      () => [tpOf(), { gt: keyOf(a >> 2), lte: keyOf(1500 + b), reverse }, options()],
    ],
    [store, 'extents', () => [tpOf(), { minOffset: offset >> 1, limit: 7, reverse }, options()]],
    [store, 'listExtents', () => [tpOf(), { minOffset: offset, reverse, includeObject: true }]],
    [store, 'findByOffset', () => [tpOf(), offset, options()]],
    [store, 'findByOffsets', () => [[spec(), spec()]]],
    [store, 'findByTimestamp', () => [tpOf(), 1010, { minOffset: offset }]],
    [store, 'getOffsets', () => [tpOf()]],
    [store, 'listPartitions', () => [idOf(TOPIC)]],
    [store, 'getLevelingInfo', () => [[{ topicPartition: tpOf(), minExtentBytes: 1000 }]]],
    [store, 'getCompactionInfo', () => [[{ topicPartition: tpOf(), tombstoneRemovalBound: 1 }]]],
    [store, 'validate', () => [tpOf(), { maxExtents: 1 + a }]],
  ]
}

/** @param before called before each pair of reads */
function checkReads(store: Metastore | ReadReplica, before: () => unknown = () => {}) {
  const property = fc.asyncProperty(choice, async chosen => {
    const reads = readsOf(store, chosen)
    await Promise.all([before(), expectSameAnswers(reads[chosen.pick % reads.length])])
  })
  const examples = numbers(0, 14).map(pick => [{ pick, a: 77, b: 2000, reverse: pick % 2 === 0 }])
  return fc.assert(property, { ...RUNS, examples: examples as [Choice][] })
}

/** The rude caller writes to one partition and the polite one to another. */
async function checkWrites(store: Metastore): Promise<void> {
  const notes = store.records('notes')
  const options = () => ({ requestId: idOf(randomUUID()), overload: 'wait' })
  let appended = 0
  const writesOf = async (partition: number, { a, b }: Choice): Promise<Call[]> => {
    const tp = () => tpOf(partition)
    const operations = () => [
      { type: 'put', key: keyOf(a), value: bytesOf(b) },
      { type: 'delete', key: keyOf(b) },
    ]
    const request = await addRequest(store, partition, appended, 2)
    const records = () => [{ topicPartition: tp(), kind: 'notes', operations: operations() }]
    const expect = () => [{ key: keyOf(a), value: bytesOf(ROWS + 1) }]
    return [
      [store, 'addObjects', () => [{ ...request(), records: records() }, options()]],
      [notes, 'put', () => [tp(), keyOf(b + 1), bytesOf(a)]],
      [notes, 'batch', () => [tp(), operations(), { expect: expect() }]],
      [notes, 'delete', () => [tp(), keyOf(a >> 1), options()]],
      [store, 'setStartOffset', () => [tp(), appended * 5]],
      [notes, 'scan', () => [tp()]],
      [store, 'getOffsets', () => [tp()]],
    ]
  }
  const property = fc.asyncProperty(choice, async chosen => {
    const [rude, polite] = [await writesOf(1, chosen), await writesOf(2, chosen)]
    assert.deepEqual(
      await Promise.all(rude.map(call => answerOf(call, true))),
      await Promise.all(polite.map(call => answerOf(call, false))),
    )
    appended += 2
  })
  await fc.assert(property, { ...RUNS, numRuns: 15 })
}

test('one node: cold reads, reads behind writes, a read replica, and writes', async () => {
  const objectStore = 'memory:caller-bytes'
  await using store = await Metastore.open({
    dataDir: join(directory, 'one'),
    objectStore,
    ...COLD,
  })
  await fill(store)
  await checkReads(store)
  await checkReads(store, () => store.records('other').put(tpOf(), 'key', bytesOf(0)))
  const { clusterId } = store
  const dataDir = join(directory, 'replica')
  await using replica = await ReadReplica.open({
    dataDir,
    objectStore,
    clusterId,
    blockCacheBytesMax: 0,
  })
  await checkReads(replica)
  await checkWrites(store)
})

test('a node that does not lead: reads, reads behind writes, and writes', async () => {
  await using cluster = await TestCluster.start(2, COLD, { cluster: { electionTimeoutMs: 2000 } })
  await fill(cluster.node(1))
  const other = cluster.node(cluster.node(1).leaderOf(0)?.nodeId === 1 ? 2 : 1)
  await checkReads(other)
  await checkReads(other, () => other.records('other').put(tpOf(), 'key', bytesOf(0)))
  await checkWrites(other)
  const leader = textOf(other.leaderOf(0))
  spoil(other.leaderOf(0))
  assert.equal(textOf(other.leaderOf(0)), leader)
})

test('a builder keeps copies of its extents, and a transferred result takes no other away', async () => {
  const place = { dataDir: join(directory, 'builder'), objectStore: 'memory:builder' }
  await using store = await Metastore.open({ ...place, ...COLD })
  const builder = store.objectBuilder()
  const objectId = await builder.objectFor(tpOf())
  const range = { baseOffset: 0, lastOffset: 9, maxTimestamp: 5, position: 0, sizeBytes: 7 }
  const extent = { topicPartition: tpOf(), ...range }
  builder.add(objectId, extent)
  builder.finish(objectId, { footerPosition: 7, sizeBytes: 8 })
  spoil([extent, builder.build()])
  const topicPartition = { topicId: TOPIC, partition: 0 }
  assert.deepEqual(builder.build()[0].extents, [{ topicPartition, ...range }])

  const notes = store.records('notes')
  const { port1 } = new MessageChannel()
  const transfer = ({ buffer }: Uint8Array) => {
    try {
      port1.postMessage(0, [buffer as ArrayBuffer])
    } catch (error) {
      // From Node 21 on; Node 20 ignores the transfer.
      assert.equal((error as Error).name, 'DataCloneError')
    }
  }
  for (const n of [1, 2, 3]) {
    await notes.put(tpOf(), keyOf(n), bytesOf(n))
    transfer((await notes.get(tpOf(), keyOf(n))) as Uint8Array)
  }
  const values: string[] = []
  for await (const { value } of notes.scan(tpOf())) {
    values.push(String(Buffer.from(value)))
    transfer(value)
  }
  port1.close()
  assert.deepEqual(values, ['value 1', 'value 2', 'value 3'])
})

const BUFFERS = { keyEncoding: 'buffer', valueEncoding: 'buffer' }
const levelAt = (name: string) =>
  new WaymarkLevel<Buffer, Buffer>(join(directory, name), {
    ...BUFFERS,
    durability: 'os',
    blockCacheBytesMax: 0,
  })
const levelPuts = (count: number) =>
  numbers(0, count).map(n => ({ type: 'put' as const, key: keyOf(n), value: bytesOf(n) }))

test('Level: reads, iterators and clear()', async () => {
  await using db = levelAt('level')
  await db.batch(levelPuts(ROWS))
  await db.flush()
  const property = fc.asyncProperty(choice, ({ pick, a, b, reverse }) => {
    const range = () => [{ gte: keyOf(a >> 1), lt: keyOf(a + 300), reverse }]
    const calls: Call[] = [
      [db, 'get', () => [keyOf(a)]],
      [db, 'has', () => [keyOf(a)]],
      [db, 'getMany', () => [numbers(a, b).map(keyOf)]],
      [db, 'iterator', range],
      [db, 'keys', range],
    ]
    return expectSameAnswers(calls[pick % calls.length])
  })
  await fc.assert(property, { ...RUNS, numRuns: 30 })
  const keys = db.keys()
  const target = keyOf(700)
  keys.seek(target)
  spoil(target)
  assert.deepEqual(await keys.next(), keyOf(700))
  await answerOf([db, 'clear', () => [{ gte: keyOf(100), lt: keyOf(2400) }]], true)
  assert.deepEqual(await db.keys().all(), [...numbers(0, 100), ...numbers(2400, 100)].map(keyOf))
})

test('Level: chained batches, and calls while a database or sublevel opens', async () => {
  await using root = levelAt('opening')
  for (const open of [() => root, () => root.sublevel<Buffer, Buffer>('sub', BUFFERS)]) {
    const db = open() as typeof root
    assert.equal(db.status, 'opening')
    await Promise.all([
      answerOf([db, 'batch', () => [levelPuts(3)]], true),
      answerOf([db, 'put', () => [keyOf(3), bytesOf(3)]], true),
      answerOf([db, 'del', () => [keyOf(0)]], true),
    ])
    const batch = db.batch()
    for (const n of [4, 5]) {
      const entry = [keyOf(n), bytesOf(n)]
      batch.put(entry[0], entry[1])
      spoil(entry)
    }
    await batch.write()
    const expected = numbers(1, 5).map(n => [keyOf(n), bytesOf(n)])
    assert.deepEqual(await db.iterator().all(), expected)
  }
})
