/**
 * Goal: fetches and lists beyond the block cache read single packs on the right thread, and answer
 * as the merge does. The blocks of consumers are cached, and cannot ruin the cache.
 * Method: counts the reads of this thread, its loader and the worker. A reverse list is the plain
 * way, because only the merge serves it.
 * @slow
 * @release
 */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { PACK_ROWS_MAX } from '../../../src/codec/table/pack-format.ts'
import { type Extent, Metastore, type MetastoreOptions } from '../../../src/index.ts'
import { engineOf } from '../../../src/main/api/metastore.ts'
import { PackReads } from '../../../src/main/shard/pack-reads.ts'
import { HEADER } from '../../../src/shared/tables/frames.ts'
import { LoadRing } from '../../../src/shared/tables/load-ring.ts'
import type { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import { Dice } from '../../support/dice.ts'
import { eagerLoaders } from '../../support/eager-loaders.ts'
import { seedCount, seeds } from '../../support/seeds.ts'
import { openStore, TP } from '../threads/actor.ts'
import { failLoads, holdLoads } from './missed-log.ts'

const EXTENT_BYTES = 100
const tpOf = (partition: number) => ({ topicId: TP.topicId, partition })

eagerLoaders()

/** Logs of one shard in a table. Extent `i` has only offset `i`, and its position is random. */
async function logsInTable(count: number, length: number, options: Partial<MetastoreOptions> = {}) {
  const own = await openStore({
    blockCacheBytesMax: 0,
    tailIntervalMs: null,
    shards: 1,
    ...options,
  })
  const { store } = own
  const dice = new Dice(count)
  const objectOf = async (partitions: number[], baseOffset: number, lastOffset = baseOffset) => ({
    ...{ objectId: await store.newObjectId(TP), footerPosition: 2 ** 30, sizeBytes: 2 ** 30 + 9 },
    extents: partitions.map(partition => ({
      ...{ topicPartition: tpOf(partition), baseOffset, lastOffset, sizeBytes: EXTENT_BYTES },
      ...{ maxTimestamp: dice.below(2 ** 30), position: dice.below(2 ** 29) },
    })),
  })
  const all = Array.from({ length: count }, (_, partition) => partition)
  let end = 0
  const append = async (more: number) => {
    const objects = []
    const terms = all.map(one => ({
      topicPartition: tpOf(one),
      terms: [{ term: 1, startOffset: end }],
    }))
    for (let i = 0; i < more; i++) objects.push(await objectOf(all, end++))
    await store.addObjects({ objects, terms })
  }
  while (end < length) await append(Math.min(100, length - end))
  await store.flush()
  await store.compact()
  const shard = engineOf(store).shards[0]
  // The first fetch learns the ends of the logs, and opens the table.
  await store.planFetch(all.map(one => ({ topicPartition: tpOf(one), offset: 0, maxBytes: 1 })))
  const files = () =>
    shard.openTables.all.map(({ name }) => join(own.options.dataDir, 'cache', name))
  return {
    ...{ store, shard, all, append, files, [Symbol.asyncDispose]: own[Symbol.asyncDispose] },
    memory: () => shard.openTables.all[0].memory as TableMemory,
    merge: async (partition: number, first: number, last: number) =>
      await store.replaceObjects({
        objects: [await objectOf([partition], first, last)],
        expectedEpochs: [{ topicPartition: tpOf(partition), epoch: 0 }],
      }),
  }
}

function unlessGone(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOENT') throw error
}

async function byMerge(store: Metastore, partition: number): Promise<Extent[]> {
  const query = { reverse: true, includeObject: true, limit: 2000 }
  return (await store.listExtents(tpOf(partition), query)).extents.toReversed()
}

function planOf(log: Extent[], offset: number, count: number) {
  return log
    .filter(({ lastOffset }) => lastOffset >= offset)
    .slice(0, count)
    .map(({ object, ...rest }) => ({
      ...rest,
      ...{ footerPosition: object?.footerPosition, objectSizeBytes: object?.sizeBytes },
    }))
}

async function fetch(
  store: Pick<Metastore, 'planFetch'>,
  partitions: number[],
  offset: number,
  count: number,
) {
  const maxBytes = count * EXTENT_BYTES
  const plans = await store.planFetch(
    partitions.map(partition => ({ topicPartition: tpOf(partition), offset, maxBytes })),
  )
  return plans.map(plan => (plan instanceof Error ? assert.fail(plan) : plan.extents))
}

for (const [readPath, isAttached] of [
  ['auto', false],
  ['auto', true],
  ['caller', false],
] as const) {
  const where = `readPath ${readPath}${isAttached ? ', attached' : ''}`
  test(`a fetch reads only its packs, together and on the right thread: ${where}`, async t => {
    await using logs = await logsInTable(10, 500, { readPath })
    const { store, all } = logs
    const attached = isAttached ? await Metastore.attach(store.share()) : undefined
    t.after(() => attached?.close())
    const caller = attached ?? store
    const expected = []
    for (const one of all) expected.push(planOf(await byMerge(store, one), 150, PACK_ROWS_MAX))
    await fetch(caller, all, 0, 1)
    const inPlace = t.mock.method(fs, 'readSync').mock
    const loads = t.mock.method(LoadRing.prototype, 'request').mock
    const rounds = t.mock.method(LoadRing.prototype, 'publish').mock
    const { files } = logs.shard.here.counts
    assert.deepEqual(await fetch(caller, all, 150, PACK_ROWS_MAX), expected)
    const [own, loaded] = [
      inPlace.calls.map(call => (call.arguments as unknown[])[3] as number),
      loads.calls.map(call => call.arguments[2].storedBytes),
    ]
    const [sizes, none] = readPath === 'auto' ? [loaded, own] : [own, loaded]
    // Each plan spans two packs.
    assert.deepEqual([sizes.length, none.length], [2 * all.length, 0])
    assert.ok(Math.max(...sizes) < 2000, `${sizes}`)
    assert.equal(rounds.callCount(), readPath === 'auto' ? 2 : 0)
    if (!isAttached) assert.equal(logs.shard.here.counts.files, files + 1)
  })
}

test('a fetch with a small budget loads a bounded number of packs', async t => {
  await using logs = await logsInTable(200, 100)
  const loads = t.mock.method(LoadRing.prototype, 'request').mock
  const requests = logs.all.map(one => ({ topicPartition: tpOf(one), offset: 5 }))
  const plans = await logs.store.planFetch(requests, { maxBytes: 3 * EXTENT_BYTES })
  assert.equal(plans.flatMap(plan => ('extents' in plan ? plan.extents : [])).length, 3)
  assert.equal(loads.callCount(), 32)
})

test('a fetch whose loads fail, or whose pack has a flipped bit, is still right', async t => {
  for (const readPath of ['caller', 'auto'] as const) {
    await using logs = await logsInTable(1, 300, { readPath })
    const { store } = logs
    const expected = [planOf(await byMerge(store, 0), 100, 90)]
    const { packs } = logs.memory()
    const pack = packs.find(0, packs.count, 0, 100)
    const path = logs.files().find(one => one.endsWith(logs.memory().name)) as string
    const intact = fs.readFileSync(path)
    for (let at = 0; at < packs.lengthOf(pack); at += 7) {
      const bytes = new Uint8Array(intact)
      bytes[logs.memory().packOffset(pack) + at] ^= 1 << (at % 8)
      fs.writeFileSync(path, bytes, { flag: 'r+' })
      assert.deepEqual(await fetch(store, [0], 100, 90), expected, `${readPath}, byte ${at}`)
    }
    if (readPath === 'caller') continue
    failLoads(t)
    assert.deepEqual(await fetch(store, [0], 100, 90), expected)
  }
})

test('fetches and lists answer as the merge does, whatever happens during their loads', async t => {
  const runs = t.mock.method(PackReads.prototype, 'loadRun').mock
  for (const seed of seeds(seedCount('WAYMARK_PROPERTY_RUNS', 20))) {
    const dice = new Dice(seed)
    await using logs = await logsInTable(3, 600, { blockCacheBytesMax: dice.pick([0, 40_000]) })
    const { store, all } = logs
    const change = async (partition: number, log: Extent[]) => {
      const at = dice.below(log.length - 9)
      const kind = dice.below(10)
      if (kind < 2) await logs.merge(partition, log[at].baseOffset, log[at + 8].lastOffset)
      else if (kind < 4) await store.setStartOffset(tpOf(partition), log[at >> 4].baseOffset)
      else if (kind < 6) await logs.append(dice.whole(1, 40))
      if (dice.chance(50)) await store.flush()
      if (dice.chance(60)) await store.compact()
      for (const path of dice.chance(10) ? logs.files() : []) {
        if (dice.chance(50)) fs.rmSync(path, { force: true })
        else await writeFile(path, Buffer.alloc(3000, 7), { flag: 'r+' }).catch(unlessGone)
      }
    }
    for (let step = 0; step < 30; step++) {
      const what = `seed ${seed}, step ${step}`
      const before = []
      for (const one of all) before.push(await byMerge(store, one))
      const offset = Math.max(...before.map(log => log[0].baseOffset), dice.below(600))
      const count = dice.pick([1, 5, 150, 700])
      const partition = dice.pick(all)

      const query = { minOffset: dice.below(700), limit: count, includeObject: true }
      const maxOffset = query.minOffset + dice.pick([0, 96, 10_000])
      const inRange = before[partition].filter(
        one => one.lastOffset >= query.minOffset && one.baseOffset <= maxOffset,
      )
      assert.deepEqual(
        await store.listExtents(tpOf(partition), { ...query, maxOffset }),
        { extents: inRange.slice(0, count), endOfStream: inRange.length <= count },
        what,
      )

      // A compaction makes this thread forget the ends of the logs.
      await fetch(store, all, offset, 1)
      logs.memory()?.slots.fill(0)
      const release = holdLoads(t)
      const plans = fetch(store, all, offset, count)
      await change(partition, before[partition]).finally(release)
      assert.deepEqual(
        await plans,
        before.map(log => planOf(log, offset, count)),
        what,
      )
    }
  }
  assert.ok(runs.callCount() > 100, `${runs.callCount()} runs were loaded`)
})

const CONSUMERS: Record<string, (store: Metastore, offset: number) => unknown> = {
  sync: (store, offset) => store.partition(TP.topicId, 0).findByOffsetSync(offset),
  awaited: (store, offset) => store.findByOffset(tpOf(0), offset),
  batch: (store, offset) => store.findByOffsets([{ topicPartition: tpOf(0), offset }]),
  fetch: (store, offset) => fetch(store, [0], offset, 1),
}

test("a full cache takes a consumer's block at its second read", async () => {
  await using logs = await logsInTable(1, 300, { blockCacheBytesMax: 1 << 20 })
  const { frames } = logs.shard.here.blocks.cache
  frames.words[HEADER.freed] = 0
  for (const [i, [way, read]] of Object.entries(CONSUMERS).entries()) {
    logs.memory().slots.fill(0)
    const { misses } = frames.stats
    const first = (i % 2) * PACK_ROWS_MAX + 10
    for (let offset = first; offset < first + 50; offset++) await read(logs.store, offset)
    assert.equal(frames.stats.misses - misses, 2, way)
  }
})

test('ten times more consumers than frames read few blocks, and hot blocks stay', async t => {
  const [FRAMES, HOT, STEPS] = [30, 10, 200]
  await using logs = await logsInTable(10 * FRAMES + HOT, 500, {
    blockCacheBytesMax: FRAMES * 8400,
  })
  const { cache } = logs.shard.here.blocks
  assert.ok(cache.frames.count <= FRAMES)
  const handles = logs.all.map(one => logs.store.partition(TP.topicId, one))
  const missesOf = (read: () => void): number => {
    const { misses } = cache.stats
    read()
    return cache.stats.misses - misses
  }
  const readHot = () => {
    for (const handle of handles.slice(0, HOT)) handle.findByOffsetSync(250)
  }
  while (missesOf(readHot) > 0);
  const packs = t.mock.method(PackReads.prototype, 'read').mock
  let [misses, hotMisses] = [0, 0]
  for (let step = 0; step < STEPS; step++) {
    for (const [i, handle] of handles.slice(HOT).entries()) {
      misses += missesOf(() => handle.findByOffsetSync(step + (i % PACK_ROWS_MAX)))
      if (i % 30 === 0) hotMisses += missesOf(readHot)
    }
  }
  const lookups = STEPS * 10 * FRAMES
  assert.ok(misses - packs.callCount() < lookups / 20, `${misses - packs.callCount()} blocks`)
  assert.ok(hotMisses < (STEPS * 10 * HOT) / 10, `${hotMisses} misses of hot blocks`)
})
