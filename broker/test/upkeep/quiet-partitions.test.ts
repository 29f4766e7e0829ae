/**
 * Goal: the merges of quiet partitions share their GETs, within a limit of bytes.
 * Method: many topics whose extents lie in the same gathered objects; the broker counts its reads.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetastoreError } from 'waymark'
import { atOnce } from '../../src/base/in-slices.ts'
import { bridging } from '../../src/log/read/joined-ranges.ts'
import type { Topic } from '../../src/topics/registry.ts'
import { newBatch } from '../batches.ts'
import { Scene, TIMEOUT } from './scene.ts'

const ROUNDS = 5

/** Each round writes one object in the layout's order, in which every third partition is due. */
async function fill(scene: Scene, topicCount: number): Promise<Topic[]> {
  const topics = await Promise.all(Array.from({ length: topicCount }, () => scene.topic(3)))
  const sorted = topics.toSorted((a, b) => (a.topicId < b.topicId ? -1 : 1))
  for (let round = 0; round < ROUNDS; round++) {
    const batches = sorted.flatMap(topic =>
      [1000, 700, 700].map((length, partition): Parameters<Scene['upload']>[number] => {
        return [topic, partition, newBatch({ values: ['x'.repeat(length)] })]
      }),
    )
    await scene.upload(...batches)
  }
  return topics
}

test('the quiet partitions of 200 topics are merged with one GET an object', TIMEOUT, async () => {
  await using scene = await Scene.open()
  const topics = await fill(scene, 200)
  const objects = (await scene.objectIds()).length
  const { counts } = scene.broker
  await scene.apply('merge')
  assert.equal(counts.bucketRequests.upkeep, objects + 1)
  assert.ok(counts.upkeep.merge.readBytes <= 3 * counts.upkeep.merge.writtenBytes)
  for (const topic of topics) assert.equal((await scene.extents(topic)).length, 1)
  await scene.expectWhole(topics[0])
})

test('an object that cannot be read holds up only its own partitions', TIMEOUT, async t => {
  await using scene = await Scene.open()
  const [odd] = await fill(scene, 1)
  const [{ objectId }] = await scene.extents(odd)
  const [other] = await fill(scene, 1)
  const { extents } = scene.broker.logs
  const readLast = extents.readLast.bind(extents)
  t.mock.method(extents, 'readLast', async (...call: Parameters<typeof readLast>) => {
    if (call[0].objectId === objectId) throw new MetastoreError('UNAVAILABLE', 'unreadable')
    return await readLast(...call)
  })
  await assert.rejects(scene.apply('merge'), /unreadable/)
  assert.deepEqual([(await scene.extents(odd)).length, (await scene.extents(other)).length], [2, 1])
  await scene.expectWhole(odd)
})

test('the smallest gaps are bridged, as far as the bytes allow', () => {
  const positions = [0, 51_000, 82_000, 283_000, 600_000]
  const wanted = positions.map((position, rank) => {
    return { extent: { objectId: 'a', position, sizeBytes: 1000 }, rank }
  })
  const partsAt = (ratio: number): string =>
    atOnce(bridging(wanted, ratio))
      .map(({ parts }) => parts.map(({ rank }) => rank).join(''))
      .join(' ')
  const expected = ['0 1 2 3 4', '0 12 3 4', '012 3 4', '0123 4']
  assert.deepEqual([6, 7, 17, 1000].map(partsAt), expected)
})
