/**
 * Goal: nothing of sharing is left after close(), even if the caller keeps both stores.
 * Method: counts the descriptors of the process, and the memory after a full collection.
 * @slow
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { Metastore } from '../../../src/index.ts'
import { expectGrowthAtMost, heldMib } from '../../support/held-memory.ts'
import { until } from '../../support/until.ts'
import { openStore, TP, text } from './actor.ts'

const descriptors = () => readdirSync('/dev/fd').length

/** Shares a store, reads a table and a memtable through an attachment, and closes the store. */
async function useAndClose(closesAttachment: boolean) {
  await using own = await openStore({ blockCacheBytesMax: 64 << 20 })
  const attached = await Metastore.attach(own.store.share())
  const rows = attached.records('k')
  await rows.put(TP, 'a', Buffer.from('1'))
  await own.store.flush()
  await rows.put(TP, 'b', Buffer.from('2'))
  assert.deepEqual([rows.getSync(TP, 'a'), rows.getSync(TP, 'b')].map(text), ['1', '2'])
  if (closesAttachment) await attached.close()
  return { store: own.store, attached, rows }
}

for (const closesAttachment of [true, false]) {
  test(`no descriptor and no large memory is left, attachment closed: ${closesAttachment}`, async () => {
    // The first store of a process starts what Node keeps for good.
    await (await useAndClose(closesAttachment)).attached.closed
    const [open, held] = [descriptors(), await heldMib()]
    const kept = await useAndClose(closesAttachment)
    await kept.attached.closed
    await until('all descriptors are closed', async () => descriptors() <= open)
    await expectGrowthAtMost(8, held)
    await assert.rejects(kept.rows.get(TP, 'a'), { code: 'CLOSED' })
  })
}
