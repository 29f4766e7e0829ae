/** Known loads for the metrics of reads in tables, and of the caches. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ExtentColumns, Metastore, type MetastoreOptions } from '../../../../src/index.ts'
import { openStore, TP } from '../../../store/threads/actor.ts'
import { eagerLoaders } from '../../../support/eager-loaders.ts'
import { expectBetween, type KnownLoad } from '../../../support/known-loads.ts'
import { TABLE_GETS, TestBucket } from '../../../support/test-bucket.ts'
import { QUIET } from './storage.ts'

/** The rows, with a block for each. */
const KEYS = Array.from({ length: 12 }, (_, i) => `key ${String(i).padStart(2, '0')}`)
const VALUE_BYTES = 6000

/** A closed store with one table, which has KEYS and one extent. */
async function flushedStore() {
  const bucket = new TestBucket()
  const own = await openStore({ ...QUIET, objectStore: bucket })
  const { store, rows, options } = own
  for (const key of KEYS) await rows.put(TP, key, randomBytes(VALUE_BYTES))
  const [objectId] = await store.preregisterObjects(TP, 1)
  const range = { baseOffset: 0, lastOffset: 9, maxTimestamp: 1, position: 0, sizeBytes: 9 }
  const extents = [{ topicPartition: TP, ...range }]
  await store.addObjects({
    objects: [{ objectId, footerPosition: 9, sizeBytes: 10, extents }],
    terms: [{ topicPartition: TP, terms: [{ term: 1, startOffset: 0 }] }],
  })
  await store.flush()
  await store.close()
  const files = await readdir(options.dataDir, { recursive: true })
  const tableFile = join(options.dataDir, String(files.find(name => name.endsWith('.sst'))))
  const open = async (more?: Partial<MetastoreOptions>): Promise<Metastore> => {
    const opened = await Metastore.open({ ...options, durability: 'os', ...more })
    // A new leader's worker opens the table for reads of its own. This read waits for that too.
    await opened.getObjectStates(0, [objectId])
    return opened
  }
  return { ...own, bucket, tableFile, open }
}

export const READ_LOADS: readonly KnownLoad[] = [
  {
    title: 'a block is missed once and then hit, and each read counts once, on every thread',
    metrics: ['block_cache_hits_total', 'block_cache_misses_total', 'table_memory_bytes'],
    async run(scrape) {
      using _ = eagerLoaders()
      await using flushed = await flushedStore()
      await using store = await flushed.open()
      await using attached = await Metastore.attach(store.share())
      expectBetween((await scrape.now(store)).sum('table_memory_bytes'), 1, VALUE_BYTES)
      const unread = KEYS.slice(2)
      for (const rows of [store.records('k'), attached.records('k')]) {
        for (const call of ['get', 'getSync'] as const) {
          const [key] = unread.splice(0, 2)
          const before = await scrape.now(store)
          for (let i = 0; i < 10; i++) await rows[call](TP, key)
          const after = await scrape.now(store)
          const blocks = ['misses', 'hits'].map(of =>
            after.added(before, `block_cache_${of}_total`),
          )
          assert.deepEqual(blocks, [1, 9], call)
          assert.deepEqual(after.addedBy(before, 'from', 'reads_total'), { files: 1, memory: 9 })
        }
      }
    },
  },
  {
    title: 'each lookup of a batch is one read, also if the batch has to be read again',
    metrics: ['reads_total'],
    async run(scrape) {
      await using flushed = await flushedStore()
      for (const readPath of ['auto', 'worker'] as const) {
        await using store = await flushed.open({ readPath })
        await using attached = await Metastore.attach(store.share())
        for (const caller of [store, attached]) {
          // The last batch has an offset that is out of range.
          for (const last of [3, 3, 99]) {
            const before = await scrape.now(store)
            await caller.findByOffsetsInto(Array(4).fill(TP), [0, 1, 2, last], new ExtentColumns(4))
            const after = await scrape.now(store)
            assert.equal(after.added(before, 'reads_total'), 4, `${readPath}, ${last}`)
            assert.equal(after.added(before, 'call_rows_total', { call: 'findByOffsetsInto' }), 4)
          }
        }
      }
    },
  },
  {
    title: 'a damaged, a missing and an evicted file show, with the bytes from the bucket',
    metrics: [
      ...['damaged_reads_total', 'table_fetches_total', 'table_fetched_bytes_total'],
      'cache_evictions_total',
    ],
    async run(scrape) {
      await using flushed = await flushedStore()
      const { bucket, tableFile } = flushed
      const readAll = async (): Promise<number[]> => {
        const gets = bucket.count(TABLE_GETS)
        await using store = await flushed.open()
        const before = await scrape.now(store)
        for (const key of KEYS) await store.records('k').get(TP, key)
        const after = await scrape.now(store)
        const calls = bucket.callsOf(TABLE_GETS).slice(gets)
        const fetchedBytes = calls.reduce((sum, { sizeBytes = 0 }) => sum + sizeBytes, 0)
        assert.equal(after.sum('table_fetched_bytes_total'), fetchedBytes)
        assert.equal(after.added(before, 'reads_total'), KEYS.length)
        return [after.sum('damaged_reads_total'), after.sum('table_fetches_total'), calls.length]
      }
      // The first read always waits until the table is opened.
      assert.deepEqual(await readAll(), [0, 1, 0])
      const bytes = await readFile(tableFile)
      bytes[5.5 * VALUE_BYTES]++
      await writeFile(tableFile, bytes)
      assert.deepEqual(await readAll(), [1, 2, 1])
      await rm(tableFile)
      assert.deepEqual(await readAll(), [0, 1, 1])

      await using store = await flushed.open({ cacheBytesMax: Math.round(1.5 * bytes.length) })
      for (const key of KEYS) await store.records('k').put(TP, key, randomBytes(VALUE_BYTES))
      await store.flush()
      assert.equal((await scrape.now(store)).sum('cache_evictions_total'), 1)
    },
  },
]
