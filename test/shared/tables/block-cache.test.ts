/**
 * Goal: no block that somebody uses ever changes under him, nobody gets another block's bytes, and
 * what is read often stays while a scan passes.
 * Method: examples of each rule; random calls of both sides in one thread, with all that is in use
 * compared after each; then three threads that read and fill the same few frames.
 * @slow
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, test } from 'node:test'
import { Worker } from 'node:worker_threads'
import fc from 'fast-check'
import type { BlockBytes } from '../../../src/codec/table/block-cursor.ts'
import {
  BlockCache,
  BlockCacheReader,
  blockCachesFor,
} from '../../../src/shared/tables/block-cache.ts'
import { type BlockCacheStats, Frames, HOLDS_KEPT } from '../../../src/shared/tables/frames.ts'
import type { TableMemory } from '../../../src/shared/tables/table-memory.ts'
import { Random } from '../../support/random.ts'
import { type BlockCacheThreadData, blockBytesOf, isSame, tableOfBlocks } from './cached-blocks.ts'

/** A cache line for the main thread and for each attached one. */
const HOLDS_BYTES = 256 * 64

/** Memory for exactly so many frames. */
function memoryOf(frames: number): SharedArrayBuffer {
  const memory = Frames.create(256 + HOLDS_BYTES + frames * (8192 + 64 + 30) + 64)
  assert.equal(new BlockCacheReader(memory).stats.frames, frames)
  return memory
}

function fill(cache: BlockCache, table: TableMemory, from: number, to: number): void {
  for (let block = from; block < to; block++) {
    cache.beginRequest()
    cache.put(table, block, blockBytesOf(0, block))
  }
}

function present(cache: BlockCacheReader, table: TableMemory): number[] {
  const blocks = Array.from({ length: table.blockCount }, (_, block) => block)
  const found = blocks.filter(block => cache.get(table, block) !== undefined)
  cache.end()
  return found
}

function assertIs(view: BlockBytes | undefined, table: number, block: number): void {
  assert.ok(view !== undefined, `block ${block} of table ${table} is not here`)
  assert.ok(isSame(view, blockBytesOf(table, block)), `block ${block} of table ${table} changed`)
}

describe('the block cache', () => {
  test('takes no more memory than it is given', () => {
    for (let bytesMax = 256; bytesMax < 60_000; bytesMax += 11) {
      const memory = Frames.create(bytesMax)
      assert.ok(memory.byteLength <= bytesMax)
      const unused = bytesMax - Math.max(memory.byteLength, HOLDS_BYTES)
      assert.ok(unused < 2 * 8300, 'a frame less than there is room for')
    }
  })

  test('gives both sides what was put', () => {
    const memory = memoryOf(4)
    const [cache, reader, table] = [
      new BlockCache(memory),
      new BlockCacheReader(memory),
      tableOfBlocks(3),
    ]
    assert.equal(cache.get(table, 1), undefined)
    const bytes = blockBytesOf(0, 1)
    const view = cache.put(table, 1, bytes)
    assert.notEqual(view.bytes, bytes)
    assertIs(view, 0, 1)
    assertIs(cache.get(table, 1), 0, 1)
    assert.equal(cache.get(table, 0), undefined)
    assert.deepEqual(present(reader, table), [1])
    // A second copy would leave the first in a frame that no slot names.
    assert.equal(cache.put(table, 1, bytes).bytes, bytes)
    assert.deepEqual(cache.stats, { frames: 4, hits: 2, misses: 2, evictions: 0 })
    cache.beginRequest()
    assert.deepEqual(reader.stats, cache.stats)
  })

  test('keeps what a request uses until the next one', () => {
    const memory = memoryOf(4)
    const [cache, table] = [new BlockCache(memory), tableOfBlocks(10)]
    fill(cache, table, 0, 4)
    cache.beginRequest()
    const held = [0, 1].map(block => cache.get(table, block))
    held.push(...[4, 5].map(block => cache.put(table, block, blockBytesOf(0, block))))
    assert.equal(cache.stats.evictions, 2)
    const bytes = blockBytesOf(0, 6)
    assert.equal(cache.put(table, 6, bytes).bytes, bytes, 'every frame is in use')
    for (const [i, block] of [0, 1, 4, 5].entries()) assertIs(held[i], 0, block)
    cache.beginRequest()
    assert.notEqual(cache.put(table, 6, bytes).bytes, bytes)
    assert.equal(cache.stats.evictions, 3)
  })

  test('keeps what a reader has put and got until its end', () => {
    const [reader, table] = [new BlockCacheReader(memoryOf(10)), tableOfBlocks(40)]
    const put = (block: number) => reader.putAndGet(table, block, blockBytesOf(0, block))
    const views = Array.from({ length: 40 }, (_, block) => put(block))
    for (let block = 0; block < HOLDS_KEPT; block++) assertIs(views[block], 0, block)
    assert.ok(views.slice(HOLDS_KEPT).every(view => view === undefined))
    reader.end()
    assert.deepEqual([reader.stats.hits, reader.stats.misses], [0, 40])
  })

  test('keeps the blocks of a read until its end, however many they are', () => {
    const memory = memoryOf(64)
    const [cache, table] = [new BlockCache(memory), tableOfBlocks(200)]
    const reader = new BlockCacheReader(memory, 255)
    fill(cache, table, 0, 64)
    const held = Array.from({ length: 64 }, (_, block) => reader.get(table, block))
    cache.forget(table)
    fill(cache, table, 64, 200)
    for (const [block, view] of held.entries()) assertIs(view, 0, block)
  })

  test('evicts no block while a reader with eight frames copies it', t => {
    const memory = memoryOf(9)
    const [cache, table] = [new BlockCache(memory), tableOfBlocks(10)]
    const reader = new BlockCacheReader(memory)
    fill(cache, table, 0, 9)
    for (let block = 0; block < 8; block++) reader.get(table, block)
    // A worker needs a frame between the reader's hold and its copy.
    const blockIn = reader.frames.blockIn.bind(reader.frames)
    const { mock } = t.mock.method(reader.frames, 'blockIn', (frame: number) => {
      fill(cache, table, 9, 10)
      return blockIn(frame)
    })
    assertIs(reader.get(table, 8), 0, 8)
    assert.deepEqual([mock.callCount(), cache.stats.evictions], [1, 0])
    fill(cache, table, 9, 10)
    assert.equal(cache.stats.evictions, 1, 'the copy has released its frame')
  })

  test('a reader that never ends its read keeps eight frames, until its seat is vacated', () => {
    const memory = memoryOf(20)
    const [cache, old, next] = [new BlockCache(memory), tableOfBlocks(20), tableOfBlocks(200)]
    const [stalled, other] = [new BlockCacheReader(memory, 3), new BlockCacheReader(memory)]
    fill(cache, old, 0, 20)
    for (let block = 0; block < 20; block++) stalled.get(old, block)
    cache.forget(old)
    fill(cache, next, 0, 100)
    assert.equal(present(other, next).length, 12)
    cache.forget(next)
    new Frames(memory).vacate(3)
    fill(cache, next, 100, 200)
    assert.equal(present(other, next).length, 20)
  })

  test('a frame that was held is free once the read has ended', () => {
    const memory = memoryOf(1)
    const [cache, table] = [new BlockCache(memory), tableOfBlocks(3)]
    const reader = new BlockCacheReader(memory)
    fill(cache, table, 0, 1)
    const view = reader.get(table, 0)
    fill(cache, table, 1, 2)
    assertIs(view, 0, 0)
    assert.equal(reader.get(table, 1), undefined)
    reader.end()
    fill(cache, table, 2, 3)
    assertIs(reader.get(table, 2), 0, 2)
  })

  test('a frame whose writer was terminated is free once its seat is vacated', () => {
    const memory = memoryOf(1)
    const [frames, reader, table] = [
      new Frames(memory),
      new BlockCacheReader(memory),
      tableOfBlocks(1),
    ]
    assert.ok(frames.claim(0, 0, 7))
    assert.equal(reader.put(table, 0, blockBytesOf(0, 0)), false)
    frames.vacate(6)
    assert.equal(reader.put(table, 0, blockBytesOf(0, 0)), false)
    frames.vacate(7)
    assert.equal(reader.put(table, 0, blockBytesOf(0, 0)), true)
    assertIs(reader.get(table, 0), 0, 0)
  })

  test('a slot that names the frame of another table of the same name finds nothing', () => {
    const memory = memoryOf(1)
    const [cache, reader] = [new BlockCache(memory), new BlockCacheReader(memory)]
    const [first, second] = [tableOfBlocks(1), tableOfBlocks(1)]
    reader.put(first, 0, blockBytesOf(0, 0))
    reader.put(second, 0, blockBytesOf(1, 0))
    assert.deepEqual([reader.get(first, 0), cache.get(first, 0)], [undefined, undefined])
    assertIs(cache.get(second, 0), 1, 0)
  })

  test('is one for all workers, unless no buffer can be so large', () => {
    const countsOf = (workers: number, bytesMax: number) => {
      const parts = [...new Set(blockCachesFor(workers, bytesMax, 100_000))]
      assert.ok(parts.reduce((sum, part) => sum + part.byteLength, 0) <= bytesMax)
      return parts.length
    }
    assert.deepEqual([countsOf(8, 100_000), countsOf(8, 250_000), countsOf(8, 800_000)], [1, 3, 8])
    assert.throws(() => countsOf(8, 800_008), /gives each worker 100001 bytes/)
  })

  test('forgets a table, whose frames serve others', () => {
    const memory = memoryOf(8)
    const [cache, reader] = [new BlockCache(memory), new BlockCacheReader(memory)]
    const [old, next] = [tableOfBlocks(8), tableOfBlocks(8)]
    fill(cache, old, 0, 8)
    cache.beginRequest()
    const view = cache.get(old, 3)
    cache.forget(old)
    assert.deepEqual(present(reader, old), [])
    assert.equal(cache.get(old, 3), undefined)
    for (let block = 0; block < 7; block++) cache.put(next, block, blockBytesOf(1, block))
    const bytes = blockBytesOf(1, 7)
    assert.equal(cache.put(next, 7, bytes).bytes, bytes, 'the last frame is in use still')
    assertIs(view, 0, 3)
    assert.deepEqual(present(reader, next), [0, 1, 2, 3, 4, 5, 6])
    assert.equal(cache.stats.evictions, 0)
  })

  test('leaves out what is larger than a frame', () => {
    const cache = new BlockCache(memoryOf(2))
    const table = tableOfBlocks(2)
    const large = new Uint8Array(8193)
    assert.equal(cache.put(table, 0, large).bytes, large)
    assert.equal(cache.get(table, 0), undefined)
    const full = new Uint8Array(8192).fill(7)
    assert.notEqual(cache.put(table, 1, full).bytes, full)
    const kept = cache.get(table, 1)
    assert.ok(kept !== undefined && isSame(kept, full))
  })

  test('without frames keeps nothing', () => {
    for (const bytesMax of [0, 100, 8192]) {
      const memory = Frames.create(bytesMax)
      const [cache, reader, table] = [
        new BlockCache(memory),
        new BlockCacheReader(memory),
        tableOfBlocks(2),
      ]
      for (const block of [0, 1, 0]) {
        cache.beginRequest()
        const bytes = blockBytesOf(0, block)
        assert.equal(cache.put(table, block, bytes).bytes, bytes)
        assert.equal(cache.get(table, block), undefined)
      }
      cache.forget(table)
      assert.deepEqual(present(reader, table), [])
      assert.deepEqual(cache.stats, { frames: 0, hits: 0, misses: 3, evictions: 0 })
    }
  })
})

describe('eviction', () => {
  test('a hot set of half the cache stays while a scan of ten times the cache passes', () => {
    const frames = 400
    const cache = new BlockCache(memoryOf(frames))
    const [hot, cold] = [tableOfBlocks(frames / 2), tableOfBlocks(frames * 10)]
    const random = new Random(11)
    const bytes = new Uint8Array(100)
    let hits = 0
    const read = (table: TableMemory, block: number): void => {
      cache.beginRequest()
      if (cache.get(table, block) !== undefined) hits++
      else cache.put(table, block, bytes)
    }
    for (let round = 0; round < 3; round++) {
      for (let block = 0; block < hot.blockCount; block++) read(hot, block)
    }
    hits = 0
    // Between two reads of a hot block more cold ones come by than there are frames.
    const hotReads = cold.blockCount / 4
    for (let block = 0; block < cold.blockCount; block++) {
      read(cold, block)
      if (block % 4 === 0) read(hot, random.below(hot.blockCount))
    }
    assert.ok(hits > 0.9 * hotReads, `${hits} hits of ${hotReads}`)
    assert.ok(cache.stats.evictions >= cold.blockCount - frames, 'the scan has passed the cache')
  })

  test('a hot set that nobody reads meanwhile survives a scan that reads each block often', () => {
    const reader = new BlockCacheReader(memoryOf(300))
    const [hot, cold] = [tableOfBlocks(100, 'hot'), tableOfBlocks(3000, 'cold')]
    const read = (table: TableMemory, isScan: boolean): void => {
      for (let block = 0; block < table.blockCount; block++) {
        for (let again = 0; again < 5; again++) {
          if (!reader.get(table, block, isScan)) reader.put(table, block, new Uint8Array(100))
          reader.end()
        }
      }
    }
    read(cold, true)
    read(hot, false)
    read(hot, false)
    read(cold, true)
    assert.equal(present(reader, hot).length, 100)
  })

  test('a new hot set takes the place of an old one', () => {
    const frames = 100
    const cache = new BlockCache(memoryOf(frames))
    const [before, after] = [tableOfBlocks(90), tableOfBlocks(90)]
    const bytes = new Uint8Array(100)
    const random = new Random(5)
    let hits = 0
    const read = (table: TableMemory): void => {
      const block = random.below(table.blockCount)
      cache.beginRequest()
      if (cache.get(table, block) !== undefined) hits++
      else cache.put(table, block, bytes)
    }
    for (let i = 0; i < 4000; i++) read(before)
    for (let i = 0; i < 4000; i++) read(after)
    hits = 0
    for (let i = 0; i < 1000; i++) read(after)
    assert.ok(hits > 950, `${hits} hits of 1000`)
  })
})

type Call =
  | { call: 'read' | 'mainRead'; table: number; block: number }
  | { call: 'forget'; table: number }
  | { call: 'request' | 'main' }

const TABLES = 3
const BLOCKS = 6
const place = { table: fc.nat({ max: TABLES - 1 }), block: fc.nat({ max: BLOCKS - 1 }) }
const callArbitrary: fc.Arbitrary<Call> = fc.oneof(
  { weight: 8, arbitrary: fc.record({ call: fc.constant('read' as const), ...place }) },
  { weight: 4, arbitrary: fc.record({ call: fc.constant('mainRead' as const), ...place }) },
  {
    weight: 4,
    arbitrary: fc.record({ call: fc.constantFrom('request' as const, 'main' as const) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ call: fc.constant('forget' as const), table: place.table }),
  },
)

interface Held {
  view: BlockBytes
  table: number
  block: number
}

describe('both sides of the cache', () => {
  test('keep what they were given, whatever the other one does', () => {
    fc.assert(
      fc.property(
        fc.integer({ min: 0, max: 9 }),
        fc.array(callArbitrary, { minLength: 20, maxLength: 150, size: 'max' }),
        (frames, calls) => {
          const memory = memoryOf(frames)
          const [cache, reader] = [new BlockCache(memory), new BlockCacheReader(memory)]
          const tables = Array.from({ length: TABLES }, () => tableOfBlocks(BLOCKS))
          let [ofWorker, ofMain]: [Held[], Held[]] = [[], []]
          let isReading = false
          for (const step of calls) {
            switch (step.call) {
              case 'read': {
                const { table, block } = step
                const view =
                  cache.get(tables[table], block) ??
                  cache.put(tables[table], block, blockBytesOf(table, block))
                ofWorker.push({ view, table, block })
                break
              }
              case 'mainRead': {
                const { table, block } = step
                const view = isReading ? reader.get(tables[table], block) : undefined
                if (view === undefined) reader.put(tables[table], block, blockBytesOf(table, block))
                if (view !== undefined) ofMain.push({ view, table, block })
                break
              }
              case 'forget':
                cache.forget(tables[step.table])
                break
              case 'request':
                cache.beginRequest()
                ofWorker = []
                break
              default:
                if (isReading) reader.end()
                isReading = !isReading
                ofMain = []
            }
            for (const { view, table, block } of [...ofWorker, ...ofMain]) {
              assertIs(view, table, block)
            }
          }
          if (isReading) reader.end()
          // Frames are neither lost nor in two places.
          const count = tables.reduce((sum, table) => sum + present(reader, table).length, 0)
          assert.ok(count <= frames)
          fillOver(cache, frames)
          assert.equal(
            tables.reduce((sum, table) => sum + present(reader, table).length, 0),
            0,
          )
        },
      ),
      { numRuns: 150 },
    )
  })
})

/** Another table's blocks, until nothing else is left; all frames must come to be theirs. */
function fillOver(cache: BlockCache, frames: number): void {
  const table = tableOfBlocks(Math.max(1, frames))
  for (let round = 0; round < 12; round++) {
    for (let block = 0; block < frames; block++) {
      cache.beginRequest()
      if (cache.get(table, block) === undefined) cache.put(table, block, blockBytesOf(9, block))
    }
  }
  cache.beginRequest()
  for (let block = 0; block < frames; block++) assertIs(cache.get(table, block), 9, block)
}

const READS = 100_000
const DEADLINE_MS = 60_000

test('all threads read whole blocks while the others evict them', async () => {
  const memory = memoryOf(24)
  const tables = Array.from({ length: 4 }, (_, i) => tableOfBlocks(16, `table ${i}`))
  const contents = tables.map(({ blockCount }, table) =>
    Array.from({ length: blockCount }, (_, block) => blockBytesOf(table, block)),
  )
  const words = new Int32Array(new SharedArrayBuffer(8))
  const workerData: BlockCacheThreadData = {
    cache: memory,
    tables: tables.map(table => table.memory),
    control: words.buffer as SharedArrayBuffer,
    seed: 3,
  }
  const url = new URL('./block-cache-thread.js', import.meta.url)
  const workers = [3, 5].map(seed => new Worker(url, { workerData: { ...workerData, seed } }))
  const answered = Promise.all(workers.map(worker => once(worker, 'message')))
  const ended = Promise.all(workers.map(worker => once(worker, 'exit'))).then(() => {
    throw new Error('the workers have ended without an answer')
  })
  try {
    await Promise.race([once(workers[0], 'online'), ended])
    const waitUntil = performance.now() + DEADLINE_MS
    while (Atomics.load(words, 0) === 0) {
      assert.ok(performance.now() < waitUntil, 'the worker does nothing')
      await new Promise(resolve => setImmediate(resolve))
    }
    const reader = new BlockCacheReader(memory)
    const random = new Random(4)
    let reads = 0
    while (reads < READS) {
      assert.ok(performance.now() < waitUntil, `${reads} reads in ${DEADLINE_MS} ms`)
      const held: { view: BlockBytes; bytes: Uint8Array }[] = []
      for (let left = 1 + random.below(6); left > 0; left--) {
        const table = random.below(tables.length)
        const block = random.below(tables[table].blockCount)
        const view = reader.get(tables[table], block)
        if (view !== undefined) held.push({ view, bytes: contents[table][block] })
        else reader.put(tables[table], block, contents[table][block])
      }
      for (const { view, bytes } of held) assert.ok(isSame(view, bytes), 'a block is not whole')
      reader.end()
      reads += held.length
      // Errors of the worker arrive between events only.
      if (random.below(1000) === 0) await new Promise(resolve => setImmediate(resolve))
    }
    Atomics.store(words, 1, 1)
    const [[stats]] = (await Promise.race([answered, ended])) as BlockCacheStats[][]
    assert.ok(stats.evictions > 1000, `${stats.evictions} evictions`)
    assert.ok(stats.hits > 1000, `${stats.hits} hits`)
  } finally {
    Atomics.store(words, 1, 1)
    answered.catch(() => {})
    ended.catch(() => {})
    await Promise.all(workers.map(worker => worker.terminate()))
  }
})
