/**
 * Goal: a lookup that misses a packed extent reads only its pack, and trusts it only if it is
 * intact and decides the lookup (pack-reads.ts).
 * Method: notes the reads of this thread, of its loader and of the bucket, and damages the table.
 * @slow
 */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ExtentColumns, type ExtentLocation } from '../../../src/index.ts'
import { Router } from '../../../src/main/api/router.ts'
import { CACHED_ONE_IN, PackReads } from '../../../src/main/shard/pack-reads.ts'
import { HEADER } from '../../../src/shared/tables/frames.ts'
import { LoadRing } from '../../../src/shared/tables/load-ring.ts'
import type { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import { eagerLoaders } from '../../support/eager-loaders.ts'
import { TABLE_GETS, TestBucket } from '../../support/test-bucket.ts'
import { TP } from '../threads/actor.ts'
import { FLUSHED, missedLog } from './missed-log.ts'

type Log = Awaited<ReturnType<typeof missedLog>>

const OFFSET = 400
const { place } = new Router(1).route(TP, 'tp')

eagerLoaders()

const WAYS: Record<string, (log: Log) => Promise<unknown>> = {
  sync: async ({ caller }) => caller.partition(TP.topicId, TP.partition).findByOffsetSync(OFFSET),
  awaited: ({ caller }) => caller.findByOffset(TP, OFFSET),
  options: ({ caller }) => caller.findByOffset(TP, OFFSET, { timeoutMs: 60_000 }),
  async batch({ caller }) {
    const [found] = await caller.findByOffsets([{ topicPartition: TP, offset: OFFSET }], {})
    if (found instanceof Error) throw found
    return found
  },
  async columns({ caller }) {
    const columns = new ExtentColumns(1)
    await caller.findByOffsetsInto([TP], [OFFSET], columns)
    if (columns.errors.size > 0) throw columns.errors.get(0)
    return columns.location(0)
  },
}

/** The worker reads whole blocks. */
function onWorker({ shard }: Log): Promise<ExtentLocation> {
  return shard.here.askWorker('findByOffset', { place, offset: OFFSET })
}

/** The pack with OFFSET. */
function packOf({ shard, dataDir }: Log) {
  const memory = shard.openTables.all[0].memory as TableMemory
  const { packs } = memory
  const pack = packs.find(0, packs.count, 0, OFFSET)
  const files = fs.readdirSync(dataDir, { recursive: true }).map(String)
  return {
    memory,
    path: join(dataDir, String(files.find(name => name.endsWith('.sst')))),
    offset: memory.packOffset(pack),
    length: packs.lengthOf(pack),
    block: memory.placeOf(packs.blockOf(pack)),
  }
}

for (const readPath of ['auto', 'caller'] as const) {
  for (const isAttached of [false, true]) {
    const where = `readPath ${readPath}${isAttached ? ', attached' : ''}`
    test(`a miss reads one pack, on the right thread, and counts once: ${where}`, async t => {
      await using log = await missedLog(isAttached, { readPath })
      const expected = await onWorker(log)
      const { offset, length } = packOf(log)
      const inPlace = t.mock.method(fs, 'readSync').mock
      const loads = t.mock.method(LoadRing.prototype, 'request').mock
      const { blocks, counts } = log.shard.here
      for (const [way, find] of Object.entries(WAYS)) {
        for (const mock of [inPlace, loads]) mock.resetCalls()
        const [{ misses }, { files }] = [blocks.cache.stats, counts]
        assert.deepEqual(await find(log), expected, way)
        const reads = [
          inPlace.calls.map(call => call.arguments.slice(3)),
          loads.calls.map(({ arguments: [, , read] }) => [read.storedBytes, read.offset]),
        ]
        if (readPath === 'auto' && way !== 'sync') reads.reverse()
        assert.deepEqual(reads, [[[length, offset]], []], way)
        assert.equal(blocks.cache.stats.misses, misses + 1, way)
        if (!isAttached) assert.equal(counts.files, files + 1, way)
      }
    })
  }

  test(`a flipped bit gives the right answer or CORRUPTION: readPath ${readPath}`, async () => {
    const bucket = new TestBucket()
    await using log = await missedLog(false, { readPath, objectStore: bucket })
    const expected = await onWorker(log)
    const { memory, path, offset, length } = packOf(log)
    const intact = fs.readFileSync(path)
    const flip = (at: number): Uint8Array => {
      const bytes = new Uint8Array(intact)
      bytes[offset + at] ^= 1 << (at % 7)
      fs.writeFileSync(path, bytes, { flag: 'r+' })
      return bytes
    }
    const ways = [WAYS.awaited, WAYS.batch, WAYS.columns]
    for (let at = 0; at < length; at++) {
      flip(at)
      assert.deepEqual(await ways[at % ways.length](log), expected, `byte ${at}`)
    }
    assert.ok(bucket.count(TABLE_GETS) > 0)
    await bucket.put(memory.name, flip(100))
    for (const find of ways) await assert.rejects(find(log), { code: 'CORRUPTION' })
    await assert.rejects(WAYS.sync(log), { code: 'UNAVAILABLE' })
  })
}

test('a pack does not answer for an extent that a newer source has removed', async () => {
  await using log = await missedLog()
  await log.store.setStartOffset(TP, OFFSET + 5)
  for (const source of ['memtable', 'table']) {
    for (const [way, find] of Object.entries(WAYS)) {
      assert.equal(
        ((await find(log)) as ExtentLocation).baseOffset,
        OFFSET + 5,
        `${source}, ${way}`,
      )
    }
    await log.store.flush()
  }
})

test('a pack does not answer for its first extent, if only that one is removed', async () => {
  await using log = await missedLog()
  const { packs } = packOf(log).memory
  const first = packs.baseOffsetOf(packs.find(0, packs.count, 0, OFFSET))
  await log.store.setStartOffset(TP, first + 1)
  const partition = log.store.partition(TP.topicId, TP.partition)
  // The first lookup only learns where the partition's packs are.
  for (let i = 0; i < 3; i++) {
    assert.equal(partition.findByOffsetSync(first).baseOffset, first + 1)
    assert.equal((await log.store.findByOffset(TP, first)).baseOffset, first + 1)
  }
})

test('a pack does not answer a read at an older snapshot', async t => {
  await using log = await missedLog()
  const { sequence } = log.shard.takeSnapshot()
  await log.append(FLUSHED + 1, 95)
  await log.store.flush()
  await log.store.compact()
  await log.store.getOffsets(TP)
  const loads = t.mock.method(PackReads.prototype, 'load').mock
  const query = { place, offset: FLUSHED + 50 }
  assert.equal((await log.shard.reads.read('findByOffset', query)).baseOffset, query.offset)
  assert.equal(loads.callCount(), 1)
  await assert.rejects(log.shard.reads.read('findByOffset', query, sequence), {
    code: 'OUT_OF_RANGE',
  })
})

test('a pack that the local file lacks costs one GET, which has its whole block', async () => {
  const bucket = new TestBucket()
  await using log = await missedLog(false, { objectStore: bucket })
  const expected = await onWorker(log)
  const { path, block } = packOf(log)
  const end = block.offset + block.storedBytes
  fs.writeFileSync(path, fs.readFileSync(path).fill(0, block.offset, end))
  assert.deepEqual(await WAYS.awaited(log), expected)
  const gets = bucket.callsOf(TABLE_GETS)
  assert.deepEqual(
    gets.map(
      ({ offset = 0, sizeBytes = 0 }) => offset <= block.offset && offset + sizeBytes >= end,
    ),
    [true],
  )
})

test('a block is cached at its first miss while there is room, and else if it stays hot', async () => {
  await using log = await missedLog(false, { blockCacheBytesMax: 1 << 20 })
  const { frames } = log.shard.here.blocks.cache
  const missesOf = async (way: string): Promise<number> => {
    packOf(log).memory.slots.fill(0)
    const { misses } = frames.stats
    for (let i = 0; i < 2 * CACHED_ONE_IN; i++) await WAYS[way](log)
    return frames.stats.misses - misses
  }
  for (const way in WAYS) assert.equal(await missesOf(way), 1, way)
  frames.words[HEADER.freed] = 0
  await missesOf('sync')
  for (const way in WAYS) assert.equal(await missesOf(way), CACHED_ONE_IN, way)
})
