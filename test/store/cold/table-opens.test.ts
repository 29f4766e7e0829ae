/**
 * Goal: a thread that reads files in place keeps to the budget of table memory, so that its tables
 * do not evict each other. Method: lookups go round four shards whose tables fit only if they are
 * paged, and the test counts how often a table is opened.
 * @slow
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { Metastore, type MetastoreOptions } from '../../../src/index.ts'
import { TableFiles } from '../../../src/shared/tables/table-files.ts'
import { directoryInMemory } from '../../support/temporary-directory.ts'

const TOPIC_ID = '0b8a1c9e-52a1-4d0c-9a3e-2f6f0a4f7c11'
const SHARDS = 4
const EXTENTS = 3000

const directory = await directoryInMemory()
after(() => rm(directory, { recursive: true }))
const open = (options: Partial<MetastoreOptions> = {}) =>
  Metastore.open({
    dataDir: join(directory, 'data'),
    objectStore: `file:${join(directory, 'bucket')}`,
    shards: SHARDS,
    workers: 1,
    durability: 'os',
    ...options,
  })

async function fill() {
  await using store = await open()
  const all = Array.from({ length: 50 }, (_, partition) => ({ topicId: TOPIC_ID, partition }))
  const partitions = [...new Map(all.map(one => [store.shardOf(one), one])).values()]
  for (const topicPartition of partitions) {
    const objects = (await store.preregisterObjects(topicPartition, EXTENTS)).map((objectId, i) => {
      const offsets = { baseOffset: i, lastOffset: i, maxTimestamp: 1 }
      const extents = [{ topicPartition, ...offsets, position: 0, sizeBytes: 9 }]
      return { objectId, footerPosition: 9, sizeBytes: 99, extents }
    })
    const terms = [{ topicPartition, terms: [{ term: 1, startOffset: 0 }] }]
    await store.addObjects({ objects, terms })
  }
  await store.flush()
  return { partitions, wholeBytes: (await store.status()).storage.tableMemoryBytes }
}

const { partitions, wholeBytes } = await fill()

for (const isAttached of [false, true]) {
  for (const isSync of [true, false]) {
    const way = `${isSync ? 'synchronous' : "readPath 'caller'"}${isAttached ? ', attached' : ''}`
    for (const isPaged of [true, false]) {
      test(`each table is opened once, ${isPaged ? 'paged' : 'whole'}: ${way}`, async t => {
        await using store = await open({
          readPath: isSync ? 'auto' : 'caller',
          ...(isPaged && { tableMemoryBytesMax: wholeBytes >> 1 }),
        })
        await using attached = isAttached ? await Metastore.attach(store.share()) : undefined
        const { mock } = t.mock.method(TableFiles.prototype, 'openLocal')
        for (let offset = 0; offset < EXTENTS; offset += 300) {
          for (const { partition } of partitions) {
            const log = (attached ?? store).partition(TOPIC_ID, partition)
            const found = isSync ? log.findByOffsetSync(offset) : await log.findByOffset(offset)
            assert.equal(found.baseOffset, offset)
          }
        }
        assert.deepEqual(
          mock.calls.map(({ result }) => result?.isPaged),
          Array(SHARDS).fill(isPaged),
        )
      })
    }
  }
}
