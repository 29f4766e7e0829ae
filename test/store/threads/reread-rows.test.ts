/** Goal: a row of a batch that is read twice has only its last answer, an error or an extent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ExtentColumns, Metastore, MetastoreError } from '../../../src/index.ts'
import { LookupBatch } from '../../../src/shared/view/lookup-batch.ts'
import { appending } from '../../releases/appending.ts'
import { openStore, TP } from './actor.ts'

test("a row that races another writer's append has an error or an extent", async () => {
  await using own = await openStore({ shards: 1 })
  const { store } = own
  await using other = await Metastore.attach(store.share())
  const [theirs, columns] = [{ ...TP, partition: TP.partition + 1 }, new ExtentColumns(2)]
  for (let offset = 0; offset < 50; offset++) {
    const [first, second] = await store.preregisterObjects(TP, 2)
    const theirWrite = other.addObjects(appending(theirs, offset, first))
    await turn()
    await Promise.all([
      theirWrite,
      store.addObjects(appending(TP, offset, second)),
      store.findByOffsetsInto([theirs, TP], [offset, offset], columns),
    ])
    assert.deepEqual([...columns.baseOffsets], [columns.errors.has(0) ? NaN : offset, offset])
  }
})

test('an extent from the worker or from a pack replaces the error of its row', () => {
  const [batch, columns] = [new LookupBatch(3), new ExtentColumns(3)]
  batch.answerInto(columns, new Int32Array(12))
  for (const row of [0, 1, 2]) batch.answer(row, new MetastoreError('OUT_OF_RANGE', 'not yet'))
  const range = { baseOffset: 0, lastOffset: 0, maxTimestamp: 0, position: 0, sizeBytes: 1 }
  batch.answer(0, { objectId: TP.topicId, ...range, footerPosition: 1, objectSizeBytes: 2 })
  batch.answerFound(1)
  assert.deepEqual([...columns.errors.keys()], [2])
})
