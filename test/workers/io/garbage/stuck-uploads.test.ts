/**
 * Goal: an unfinished upload that cannot be aborted stops no other collection.
 * Method: the I/O task of a round, on a bucket that fails to abort the uploads of tables.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { OBJECT_PREFIX, shardPrefix } from '../../../../src/codec/bucket/bucket-layout.ts'
import { MemoryObjectStore } from '../../../../src/shared/bucket/stores/memory-object-store.ts'
import { collectGarbage } from '../../../../src/workers/io/garbage/collect-garbage.ts'

class Bucket extends MemoryObjectStore {
  async abortUploads(prefix: string): Promise<{ uploads: number }> {
    if (prefix !== OBJECT_PREFIX) throw new Error('500 Internal Server Error')
    return { uploads: 2 }
  }
}

test('the round goes on, and reports the uploads that stay', async () => {
  const shard = randomUUID()
  const collection = {
    ...{ clusterId: randomUUID(), shard, committed: null, announcedAt: 0, epoch: 1 },
    ...{ firstIdUnderWay: 1, firstVersionUnderWay: 1, delayMs: 0, now: Date.now() },
    ...{ isDryRun: false, isFirst: true },
  }
  const { uploads, stuck } = await collectGarbage(new Bucket(), collection, 1000)
  assert.deepEqual([uploads, stuck?.keys], [2, [shardPrefix(shard)]])
})
