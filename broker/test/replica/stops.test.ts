/** Goal: a connection forgets no stop in a living topic, and keeps few of deleted ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DELETED_TOPICS_KEPT, Stops } from '../../src/replica/stops.ts'

test('only the stops of long deleted topics are forgotten', () => {
  const stops = new Stops(name => name === 'quiet')
  const deleted = Array.from({ length: 3 * DELETED_TOPICS_KEPT }, (_, i) => `deleted-${i}`)
  for (const name of ['quiet', ...deleted]) stops.note({ name, topicId: 'old' }, 0, 3, 5)
  const isKnown = (name: string): boolean => stops.takeEarlier({ name, topicId: 'new' }, 0, 5)
  assert.deepEqual([isKnown('quiet'), isKnown('quiet')], [true, false])
  assert.ok(deleted.slice(-DELETED_TOPICS_KEPT).every(isKnown))
  assert.ok(!deleted.slice(0, DELETED_TOPICS_KEPT).some(isKnown))
})
