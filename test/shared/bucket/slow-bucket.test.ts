/**
 * Goal: a task of several requests finishes if each request meets the deadline, and a task that
 * fails names the cause. Method: a store whose every request takes 8 s, on a simulated clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeManifest } from '../../../src/codec/bucket/manifest.ts'
import { putOnce, replaceObject } from '../../../src/shared/bucket/conditional-put.ts'
import { moveCommitted } from '../../../src/shared/bucket/move-committed.ts'
import type { CallOptions, ObjectStore } from '../../../src/shared/bucket/object-store.ts'
import { overwriteObject } from '../../../src/shared/bucket/overwrite.ts'
import { withRetry } from '../../../src/shared/bucket/retry.ts'
import { MemoryObjectStore } from '../../../src/shared/bucket/stores/memory-object-store.ts'
import { sleep } from '../../../src/shared/clock.ts'
import { simulateClock } from '../../support/simulated-clock.ts'

const LIMIT = { deadlineMs: 10_000 }
const SHARD = '11111111-2222-4333-8444-555555555555'
const [OLD, NEW] = [Uint8Array.of(1), Uint8Array.of(2)]

function slowStore(): ObjectStore {
  return new Proxy(new MemoryObjectStore(), {
    get:
      (inner, method: 'get') =>
      async (...call: unknown[]) => {
        await sleep(8000, call.at(-1) as CallOptions)
        return await Reflect.apply(inner[method], inner, call)
      },
  })
}

test('conditional puts finish on a slow bucket', async t => {
  const [finish, store] = [simulateClock(t), slowStore()]
  await finish(overwriteObject(store, 'k', OLD, LIMIT))
  assert.equal(await finish(putOnce(store, 'k', NEW, LIMIT)), 'exists')
  assert.equal(await finish(replaceObject(store, 'k', OLD, NEW, LIMIT)), 'replaced')
})

test("a shard's pointer moves on a slow bucket", async t => {
  const [finish, store] = [simulateClock(t), slowStore()]
  for (const version of [1, 2]) {
    const manifest = encodeManifest({
      ...{ clusterId: SHARD, shard: SHARD, epoch: 1, version, parent: null, lastSequence: 1 },
      ...{ lastIndex: 1, nextTableId: 1, createdAt: 1, compactionCursors: [], tables: [] },
    })
    assert.equal(await finish(moveCommitted(store, manifest, LIMIT)), 'moved')
  }
})

test('the error names the cause although the deadline has ended the last attempt', async t => {
  const finish = simulateClock(t)
  const failing = withRetry(LIMIT, async signal => {
    await sleep(8000, { signal })
    throw new Error('the cause')
  })
  await assert.rejects(finish(failing), /no response within \d+ ms; before that: the cause/)
})
