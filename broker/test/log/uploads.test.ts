/**
 * Goal: an upload is sent a second time only when it is slow for its size, and is never given up.
 * Method: Uploads over a stand-in for the metastore, on a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Metastore } from 'waymark'
import { mockClock } from '../../../test/support/mock-clock.ts'
import { Uploads } from '../../src/log/upload/uploads.ts'

const MIB = 1024 * 1024

/** A function that uploads an object whose first put takes `tookMs`, and counts the puts. */
function uploader(t: TestContext): (sizeBytes: number, tookMs: number) => Promise<number> {
  mockClock(t)
  const finishes: (() => void)[] = []
  const put = (): Promise<void> => new Promise(resolve => finishes.push(resolve))
  const uploads = new Uploads({ objects: { put } } as unknown as Metastore)
  return async (sizeBytes, tookMs) => {
    finishes.length = 0
    const uploaded = uploads.put(Promise.resolve('id'), [new Uint8Array(sizeBytes)])
    await nextTurn()
    t.mock.timers.tick(tookMs)
    finishes[0]()
    assert.equal(await uploaded, 'id')
    return finishes.length
  }
}

test('a large object after small ones is not sent twice for taking longer', async t => {
  const upload = uploader(t)
  for (let i = 0; i < 20; i++) assert.equal(await upload(1000, 30), 1)
  assert.equal(await upload(8 * MIB, 2_000), 1)
})

test('an upload that is slow for its size is sent again, and its first put still counts', async t => {
  const upload = uploader(t)
  for (let i = 0; i < 20; i++) assert.equal(await upload(8 * MIB, 200), 1)
  assert.equal(await upload(8 * MIB, 600_000), 2)
})
