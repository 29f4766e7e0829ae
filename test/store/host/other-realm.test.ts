/** Goal: bytes from another realm, as test runners and sandboxes make them, count as bytes. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { ExtentColumns, Metastore } from '../../../src/index.ts'
import { directoryInMemory } from '../../support/temporary-directory.ts'
import { TestBucket } from '../../support/test-bucket.ts'

test('ids, keys, values, objects and offsets may come from another realm', async t => {
  const dataDir = await directoryInMemory()
  t.after(() => rm(dataDir, { recursive: true }))
  const objectStore = new TestBucket()
  await using store = await Metastore.open({ dataDir, objectStore, shards: 1, workers: 1 })
  const bytes: Uint8Array = runInNewContext('new Uint8Array(16).fill(7)')
  const own = Buffer.from(bytes)
  const topicPartition = store.route({ topicId: bytes as never, partition: 0 })
  assert.equal(topicPartition.topicId, '07070707-0707-0707-0707-070707070707')
  const notes = store.records('notes')
  await notes.put(topicPartition, bytes, bytes)
  assert.ok(own.equals((await notes.get(topicPartition, own)) as Uint8Array))

  const objectId = await store.newObjectId(topicPartition)
  await store.objects.put(objectId, bytes)
  const into = runInNewContext('new Uint8Array(16)')
  assert.ok(own.equals(await store.objects.get(objectId, undefined, { into })))

  const batch = { topicPartition, recordCount: 1, position: 0, sizeBytes: 16, maxTimestamp: 1 }
  await store.append({ objectId, sizeBytes: 16, batches: [batch] })
  const columns = new ExtentColumns(1)
  await store.findByOffsetsInto([topicPartition], runInNewContext('new Float64Array(1)'), columns)
  assert.deepEqual([columns.length, columns.errors.size], [1, 0])

  const wide = runInNewContext('new Uint16Array(16)')
  await assert.rejects(store.objects.put(randomUUID(), wide), { code: 'INVALID_REQUEST' })
})
