/**
 * A pool of threads that serves lookups: `npm run dev -- lookup-pool`. The main thread opens the
 * store and commits; the threads (lookup-thread.ts) read the same memory.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Piscina } from 'piscina'
import { Metastore } from '../../src/index.ts'
import type { Fetch, Found } from './lookup-thread.ts'

const topicId = '11111111-1111-4111-8111-111111111111'
const topicPartition = { topicId, partition: 0 }
const dataDir = await mkdtemp(join(tmpdir(), 'lookup-pool-'))
const store = await Metastore.open({ dataDir, objectStore: 'memory:lookup-pool' })

// One shared value serves every thread of the pool.
const pool = new Piscina<Fetch, Found>({
  filename: new URL('./lookup-thread.js', import.meta.url).href,
  workerData: store.share(),
  minThreads: 2,
  maxThreads: 2,
})

try {
  for (let i = 0; i < 3; i++) {
    const objectId = await store.objectBuilder({ reserve: 100 }).objectFor(topicPartition)
    const [baseOffset, lastOffset] = [100 * i, 100 * i + 99]
    const bytes = { position: 0, sizeBytes: 4096 }
    const extents = [{ topicPartition, baseOffset, lastOffset, maxTimestamp: Date.now(), ...bytes }]
    await store.addObjects({
      objects: [{ objectId, footerPosition: 4096, sizeBytes: 4160, extents }],
      terms: [{ topicPartition, terms: [{ term: 1, startOffset: baseOffset }] }],
    })
    // The commit is acknowledged, so every thread sees it. A task costs far more than a lookup:
    // give a thread a whole request.
    const offsets = [baseOffset, baseOffset + 42, lastOffset]
    const found = await pool.run({ ...topicPartition, offsets })
    assert.deepEqual(found.objectIds, [objectId, objectId, objectId])
    console.log(`thread ${found.threadId}: offsets ${offsets.join(', ')} are in ${objectId}`)
  }
} finally {
  await pool.destroy()
  await store.close()
  await rm(dataDir, { recursive: true })
}
