/**
 * Goal: a topic that is deleted while a rule works on it is no failure of upkeep.
 * Method: the topic goes right before the first call of the metastore, the second, and so on.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { newBatch } from '../batches.ts'
import { Scene, TIMEOUT } from './scene.ts'

const CALLS = [
  ...(['getOffsets', 'getOffsetForBytes', 'findByTimestamp', 'findByOffsets'] as const),
  ...(['getLevelingInfo', 'listExtents', 'setStartOffset', 'replaceObjects'] as const),
]

for (const rule of ['retention', 'gather', 'merge'] as const) {
  test(`${rule} does not fail when a topic is deleted at any step`, TIMEOUT, async t => {
    await using scene = await Scene.open()
    const { store, broker } = scene
    for (let steps = 0; ; steps++) {
      const topic = await scene.topic(1, rule === 'retention' ? { 'retention.ms': '1' } : {})
      const batch = () => newBatch({ value: Buffer.alloc(3000), timestamps: [1000] })
      for (let i = 0; i < 2; i++) await scene.upload([topic, 0, batch()])
      let left = steps
      for (const name of CALLS) {
        const call = store[name].bind(store) as (...args: unknown[]) => Promise<unknown>
        t.mock.method(store, name, async (...args: unknown[]) => {
          if (left-- === 0) {
            await broker.topics.delete(topic.topicId)
            await broker.topics.removeDeleted()
          }
          return await call(...args)
        })
      }
      await scene.apply(rule)
      t.mock.restoreAll()
      if (left >= 0) return assert.ok(steps > 2)
    }
  })
}
