/**
 * Goal: `writeOrder` decides whether a write that waits for the bucket is passed, for callers on
 * any thread and node; and keeping the order costs few round trips.
 * Method: a bucket that holds its gets. test/releases/guarantees.test.ts has the states that
 * crashes, snapshots, watches, replicas and restores see.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Formula, OFFSETS } from '../../../bench/cold/formula.ts'
import { levelled } from '../../../bench/cold/shapes.ts'
import { type AttachedMetastore, Metastore } from '../../../src/index.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { TABLE_PUTS, TestBucket } from '../../support/test-bucket.ts'
import { until } from '../../support/until.ts'
import { leadBy } from '../cluster/calls.ts'
import { TestCluster } from '../cluster/test-cluster.ts'
import { Source, TABLE_ANSWERS } from './scene.ts'

const PARTITIONS = 24
const ROUNDS = 600
const NOTHING_KEPT = { cacheBytesMax: 0, blockCacheBytesMax: 0 }
/** A write that passes is awaited. One that must not gets this long to show that it does. */
const CHANCE_MS = 150

let source: Source
before(async () => {
  const runs = levelled(ROUNDS, 100)
  source = await Source.write({
    partitions: PARTITIONS,
    runs,
    perObject: 3,
    tableBytesMax: 30_000,
  })
})

/**
 * Truncates a cold log, and then writes and reads a row of another partition.
 * @returns how many of these two pass the truncation; undefined if that has not had to wait
 */
async function passingCalls(
  store: Metastore | AttachedMetastore,
  { bucket, formula }: { bucket: TestBucket; formula: Formula },
  mayPass: boolean,
  round: number,
): Promise<number | undefined> {
  const [notes, other] = [store.records('notes'), formula.tp(1)]
  const held = bucket.hold(TABLE_ANSWERS)
  let [isTrimmed, ended] = [false, 0]
  const trim = store.setStartOffset(formula.tp(0), round * OFFSETS).then(() => {
    isTrimmed = true
  })
  const calls = [notes.put(other, 'key', Uint8Array.of(1)), notes.get(other, 'key')]
  const later = calls.map(call => call.then(() => ended++))
  try {
    await until('the truncation waits for the bucket', () => isTrimmed || held.waiting > 0)
    if (mayPass) await until('the later calls have ended', () => ended === 2)
    await sleep(CHANCE_MS)
    return isTrimmed ? undefined : ended
  } finally {
    held.end()
    await Promise.all([trim, ...later])
  }
}

for (const writeOrder of [undefined, 'shard', 'partition'] as const) {
  test(`writeOrder ${writeOrder}, on the main thread and on an attached one`, async () => {
    await using scene = await source.restore({ ...NOTHING_KEPT, ...(writeOrder && { writeOrder }) })
    await scene.store.records('notes').put(scene.formula.tp(1), 'key', Uint8Array.of(0))
    const isPassed = writeOrder === 'partition'
    assert.equal(await passingCalls(scene.store, scene, isPassed, 30), isPassed ? 2 : 0)
    await using attached = await Metastore.attach(scene.store.share())
    assert.equal(await passingCalls(attached, scene, isPassed, 300), isPassed ? 2 : 0)
  })
}

test('reads that wait for a cold write hold up no append, and see that write', async () => {
  await using scene = await source.restore({ writeOrder: 'partition' })
  const { store, bucket, formula, commit } = scene
  await using attached = await Metastore.attach(store.share())
  const tp = formula.tp(0)
  await commit([0, 1], ROUNDS)
  const held = bucket.hold(TABLE_ANSWERS)
  const trim = store.setStartOffset(tp, 300 * OFFSETS)
  await held.reached()
  const reads = Promise.all([
    store.getOffsets(tp),
    store.getSize(tp),
    store.listExtents(tp),
    store.listPartitions(tp.topicId),
    store.findByTimestamp(tp, 0),
    attached.getOffsets(tp, { priority: 'upkeep' }),
  ])
  let hasPassed = false
  const writes = (async () => {
    await commit([0, 1], ROUNDS + 1)
    await store.records('notes').put(tp, 'key', Uint8Array.of(1))
    await commit([1], ROUNDS + 2)
    hasPassed = true
  })()
  await until('the writes have passed', () => hasPassed).finally(() => held.end())
  const [[offsets, size, { extents }, partitions, first]] = await Promise.all([reads, trim, writes])
  assert.deepEqual(offsets, { startOffset: 300 * OFFSETS, nextOffset: (ROUNDS + 2) * OFFSETS })
  assert.deepEqual([size.extentCount, extents.length], [ROUNDS + 2 - 300, ROUNDS + 2 - 300])
  assert.deepEqual([partitions.length, first.baseOffset], [PARTITIONS, 300 * OFFSETS])
})

test('another writeOrder is refused, and the message names the right ones', async () => {
  const options = { dataDir: 'unused', objectStore: 'memory:', writeOrder: 'topic' as 'shard' }
  await assert.rejects(Metastore.open(options), {
    code: 'INVALID_REQUEST',
    message: /writeOrder must be .*shard.*partition.*topic/,
  })
})

test("in a cluster, calls pass only if their node and the leader say 'partition'", async t => {
  const bucket = new TestBucket()
  const formula = new Formula('11111111-1111-4111-8111-111111111111', 2, 1, 2)
  const options = { ...NOTHING_KEPT, objectStore: bucket, shards: 1, durability: 'os' } as const
  const settings = { cluster: { electionTimeoutMs: 2000 } }
  const partition = { ...options, repeatSlowRequests: false, writeOrder: 'partition' } as const
  await using cluster = await TestCluster.start(3, partition, settings)
  await leadBy(cluster.node(1), 1)
  await cluster.close(3)
  await cluster.open(3, { writeOrder: 'shard' })
  const ids = await cluster.node(1).preregisterObjects(formula.tp(0), 50)
  await Promise.all(ids.map((id, i) => cluster.node(1).addObjects(formula.commit([0, 1], i, id))))
  await cluster.node(1).flush()
  await until('no node has these rows in a memtable', async () => {
    const statuses = await Promise.all([...cluster.nodes.values()].map(node => node.status()))
    return statuses.every(
      ({ shards: [shard] }) => shard.flushedSequence > 0 && shard.frozenMemtables === 0,
    )
  })
  const scene = { bucket, formula }
  let round = 0
  for (const [leader, caller, isPassed] of [
    [1, 2, true],
    [1, 3, false],
    [3, 2, false],
  ] as const) {
    const node = cluster.node(caller)
    const termOf = () => (node.leaderOf(0)?.nodeId === leader ? node.leaderOf(0)?.term : undefined)
    // A try shows nothing if the shard goes back to its usual leader meanwhile, or if the
    // truncation needs no get of its own. The held gets may be those of other nodes.
    let passed: number | undefined
    while (passed === undefined) {
      assert.ok(++round < ids.length, 'no truncation has waited')
      await leadBy(cluster.node(1), leader)
      await node.records('notes').put(formula.tp(1), 'key', Uint8Array.of(0))
      const term = termOf()
      if (term === undefined) continue
      passed = await passingCalls(node, scene, isPassed, round)
      if (passed === undefined) t.diagnostic('the truncation has not waited')
      if (termOf() === term) continue
      t.diagnostic('the leader has changed')
      passed = undefined
    }
    assert.equal(passed, isPassed ? 2 : 0, `node ${caller} calls, and node ${leader} leads`)
  }
})

/** How often all gets under way are answered until cold writes to `count` partitions have ended. */
async function roundTripsOf(count: number, writeOrder: 'shard' | 'partition'): Promise<number> {
  await using scene = await source.restore({ ...NOTHING_KEPT, writeOrder })
  const { store, bucket, formula } = scene
  const ids = await store.preregisterObjects(formula.tp(0), count)
  let held = bucket.hold(TABLE_ANSWERS)
  const writes = ids.map((id, i) => store.addObjects(formula.commit([i], ROUNDS, id)))
  let hasEnded = false
  const all = Promise.all(writes).finally(() => {
    hasEnded = true
  })
  let trips = 0
  for (let seen = 0; !hasEnded; await sleep(30)) {
    const isSettled = held.waiting > 0 && held.waiting === seen
    seen = isSettled ? 0 : held.waiting
    if (!isSettled) continue
    trips++
    held.end()
    held = bucket.hold(TABLE_ANSWERS)
  }
  held.end()
  for (const { correctedNextOffsets } of await all) assert.deepEqual(correctedNextOffsets, [])
  return trips
}

test('held writes fetch side by side: their round trips do not grow with their number', async t => {
  const inOrder = await roundTripsOf(PARTITIONS, 'shard')
  t.diagnostic(
    `${inOrder} round trips; ${await roundTripsOf(PARTITIONS, 'partition')} if they pass`,
  )
  // Without guesses each write has at least one of its own.
  assert.ok(inOrder < PARTITIONS / 2, `${inOrder} round trips`)
})

test('a held write does not fail because a fetch for it has, before its turn', async t => {
  const [dataDir, bucket] = [await temporaryDirectory(), new TestBucket()]
  t.after(() => rm(dataDir, { recursive: true }))
  await using store = await Metastore.open({
    ...{ ...NOTHING_KEPT, dataDir, objectStore: bucket, durability: 'os', shards: 2 },
    ...{ workers: 1, ioThreads: { min: 1, max: 1 }, repeatSlowRequests: false },
  })
  const topicId = '11111111-1111-4111-8111-111111111111'
  const partitions = Array.from({ length: 20 }, (_, partition) => ({ topicId, partition }))
  const [own, other] = [0, 1].map(shard => partitions.filter(tp => store.shardOf(tp) === shard))
  const [notes, value] = [store.records('notes'), Uint8Array.of(1)]
  // Each row has a table of its own, so no call joins the fetch of another.
  const tables: string[] = []
  for (const tp of [own[0], own[1], other[0]]) {
    await notes.put(tp, 'key', value)
    await store.flush()
    tables.push(bucket.keysOf(TABLE_PUTS).at(-1) as string)
  }
  const held = bucket.hold({ method: 'get', key: tables[0] })
  const refusing = bucket.fail({ method: 'get', key: tables[1] })
  const writes = own.slice(0, 2).map(tp => notes.batch(tp, [], { expect: [{ key: 'key', value }] }))
  await Promise.all([held.reached(), refusing.reached()])
  // This read takes the same way as the refusal, which has reached the worker when it ends.
  await notes.get(other[0], 'key')
  assert.ok(bucket.count({ method: 'get', key: tables[2] }) > 0)
  refusing.end()
  held.end()
  await Promise.all(writes)
})
