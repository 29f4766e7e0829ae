/**
 * Goal: a peer on a thread has written each batch when it answers. Method: batches of several
 * callers at once, read back through the thread and after it has closed. A peer's lookup decodes
 * the fields that were written.
 */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { test } from 'node:test'
import { callInFlight } from '../../bench/harness/in-flight.ts'
import { baseOffsetOf, sizeOf, timestampOf } from '../../bench/scale/extents.ts'
import { extentOf, lastOffsetIn, newRows, writeRow } from '../../bench/scale/peer-rows.ts'
import type { Writable } from '../../bench/store/peers/key-value-store.ts'
import { openOnThread } from '../../bench/store/peers/on-thread.ts'
import { INSTALL_PEERS, isInstalled, loadPeer } from '../../bench/store/peers/peers.ts'
import { rowsOfCommit } from '../../bench/store/workloads/commits.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const BATCHES = 24

async function expectBatch(store: Writable, batch: number): Promise<void> {
  const [get] = store.gets()
  for (const { key, value } of rowsOfCommit(batch)) {
    const found = 'now' in get ? get.now(key) : await get.later(key)
    assert.deepEqual(found && Buffer.from(found), value)
  }
}

for (const name of ['@nxtedition/rocksdb', 'better-sqlite3', 'lmdb']) {
  const skip = !isInstalled(name) && `\`${INSTALL_PEERS}\` installs it`
  test(`${name} on a thread keeps every batch`, { skip }, async t => {
    const directory = await temporaryDirectory()
    t.after(() => rm(directory, { recursive: true }))
    const store = await openOnThread({ name, directory, isDurable: true })
    try {
      await callInFlight(BATCHES, 8, async batch => {
        await store.putBatch(rowsOfCommit(batch))
        await expectBatch(store, batch)
      })
    } finally {
      await store.close()
    }
    const again = await loadPeer(name).open(directory)
    for (let batch = 0; batch < BATCHES; batch++) await expectBatch(again, batch)
    await again.close()
  })
}

test("a peer's row decodes to the extent that Waymark has", () => {
  const [row] = newRows(1)
  writeRow(row, 3, 70)
  const { baseOffset, maxTimestamp, sizeBytes, objectId, ...object } = extentOf(row.value)
  assert.deepEqual(
    [baseOffset, lastOffsetIn(row.key, 0) + 1, maxTimestamp, sizeBytes],
    [baseOffsetOf(3, 70), baseOffsetOf(3, 71), timestampOf(3, 70), sizeOf(3, 70)],
  )
  assert.match(objectId, /^.{13}-7006-/)
  assert.equal(object.objectSizeBytes - object.footerPosition, 2400)
})
