/**
 * Goal: with checkStorage the bucket is asked once for each object, by a node and by a read replica,
 * and what it lacks is reported. Method: a log of two pages; one of its objects was not put.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { objectKey } from '../../../src/codec/bucket/bucket-layout.ts'
import { ReplicaFixture, TP } from '../../main/read-replica/replica-fixture.ts'

const OBJECTS = 300
const LOST = 270

test('a node and a replica report an object that the bucket does not have', async () => {
  const fixture = await ReplicaFixture.open()
  try {
    const { bucket, store } = fixture
    const ids = await store.preregisterObjects(TP, OBJECTS)
    const place = { topicPartition: TP, maxTimestamp: 1, position: 0, sizeBytes: 9 }
    await store.addObjects({
      objects: ids.map((objectId, i) => {
        const extents = [{ ...place, baseOffset: i, lastOffset: i }]
        return { objectId, footerPosition: 9, sizeBytes: 10, extents }
      }),
      terms: [{ topicPartition: TP, terms: [{ term: 0, startOffset: 0 }] }],
    })
    const keys = ids.map(objectKey)
    for (const key of keys) if (key !== keys[LOST]) await bucket.put(key, new Uint8Array(10))
    await store.flush()
    const replica = await fixture.openReplica()
    const heads: string[] = []
    const head = bucket.head.bind(bucket)
    bucket.head = (key, options) => {
      heads.push(key)
      return head(key, options)
    }
    for (const reader of [store, replica]) {
      heads.length = 0
      const { anomalies, ...rest } = await reader.validate(TP, { checkStorage: true })
      assert.deepEqual(
        anomalies.map(({ message: _, ...place }) => place),
        [{ type: 'object_not_in_storage', offset: LOST, objectId: ids[LOST] }],
      )
      assert.deepEqual(rest, { extentsValidated: OBJECTS, resumeAtOffset: null })
      assert.deepEqual(heads.sort(), keys)
      assert.deepEqual((await reader.validate(TP)).anomalies, [])
    }
    await replica.close()
    await assert.rejects(replica.validate(TP), { code: 'CLOSED' })
  } finally {
    await fixture.close()
  }
})
