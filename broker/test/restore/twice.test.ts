/**
 * Goal: a restore brings back each acknowledged record and its producer, also from a restored broker.
 * Method: a broker that ships nothing by the clock is restored from a copy of its bucket.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { batchBytes } from '../batches.ts'
import { createTopic, newProducerId, produce } from '../model/calls.ts'
import { contentsOf, Scene } from './scene.ts'

const TIMEOUT = { timeout: 120_000 }

test('acknowledged records and their producers come back, twice in a row', TIMEOUT, async t => {
  const scene = await Scene.of(t)
  const source = await scene.start({ uploadIntervalMs: 0 })
  let client = await scene.connect(source)
  const topic = await createTopic(client, 'topic', 1)
  const producerId = await newProducerId(client)
  const send = async (baseSequence: number): Promise<number> => {
    const value = Buffer.from(`${baseSequence}`)
    const bytes = batchBytes({ producerId, producerEpoch: 0, baseSequence, value })
    const [{ errorCode, baseOffset }] = await produce(client, 9, [{ topic, partition: 0, bytes }])
    return errorCode === ERROR.NONE ? baseOffset : -errorCode
  }
  // More objects than the first ids of a run.
  for (let i = 0; i < 300; i++) assert.equal(await send(i), i)

  const bucket = await scene.bucket.copy()
  const [restored, report] = await scene.restore(source, { objectStore: bucket })
  assert.deepEqual(await contentsOf(restored), await contentsOf(source))
  assert.ok(report.adopted.records > 0 && report.adopted.records < 300)
  assert.deepEqual([report.leftOut, report.damaged, report.gaps], [[], [], []])
  assert.deepEqual(report.relatives, [source.store.clusterId])
  client = await scene.connect(restored)
  assert.deepEqual([await send(295), await send(299), await send(300)], [295, 299, 300])
  assert.equal(await send(302), -ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER)
  assert.ok((await newProducerId(client)) >= 10 ** 9)

  const [again, second] = await scene.restore(restored, { objectStore: await bucket.copy() })
  assert.deepEqual(await contentsOf(again), await contentsOf(restored))
  assert.deepEqual([second.adopted.records, second.gaps, second.relatives.length], [1, [], 2])
  client = await scene.connect(again)
  assert.deepEqual([await send(300), await send(301)], [300, 301])
})
