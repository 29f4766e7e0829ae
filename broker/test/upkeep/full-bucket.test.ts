/**
 * Goal: retention and the deletion of a topic free a directory bucket that records have filled.
 * Method: a broker on a small imitated disk, to which nobody adds space.
 * @slow
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { smallBucket } from '../../../test/support/small-bucket.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { createTopic } from '../model/calls.ts'
import { openStage, RECORD_OBJECTS } from '../support/kit.ts'
import { produceBatch } from '../support/wire-records.ts'

const DAY_MS = 86_400_000

for (const way of ['retention', 'the deletion of a topic']) {
  test(`${way} empties a full bucket`, async () => {
    await using stage = await openStage()
    const { bucket } = await smallBucket(join(stage.directory, 'bucket'), 400_000)
    const metastore = stage.metastore({ objectStore: bucket, shards: 1, garbageDelayMs: 0 })
    const broker = await stage.start({ metastore, uploadIntervalMs: 0, topics: { full: {} } })
    const client = await stage.connect(broker)
    const takes = async (name: string, sizeBytes: number): Promise<boolean> => {
      const batch = batchBytes({ values: ['x'.repeat(sizeBytes)], timestamps: [Date.now()] })
      return (await produceBatch(client, name, 0, batch)).errorCode === ERROR.NONE
    }
    for (const sizeBytes of [60_000, 5000, 500]) while (await takes('full', sizeBytes));
    assert.ok((await bucket.storedKeys(RECORD_OBJECTS)).length >= 4)

    if (way === 'retention') await broker.advanceTime(8 * DAY_MS)
    else {
      await client.call('DeleteTopics', 1, { topics: [], topicNames: ['full'], timeoutMs: 60_000 })
      await broker.advanceTime(0)
    }
    await broker.store.flush()
    await broker.store.collectGarbage()
    assert.deepEqual(await bucket.storedKeys(RECORD_OBJECTS), [])
    await createTopic(client, 'next', 1)
    assert.ok(await takes('next', 60_000))
  })
}
