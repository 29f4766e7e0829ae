/**
 * Goal: work for thousands of partitions is spread over turns of the event loop, or not done twice.
 * Method: counts of calls, over a metastore in memory.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clock, nextTurn } from 'waymark/internal'
import { atOnce, SLICE_ITEMS } from '../../src/base/in-slices.ts'
import { TURN_MS } from '../../src/base/turns.ts'
import { OffsetWrite } from '../../src/groups/offset-write.ts'
import { BATCH_EFFORT, RecordChecks } from '../../src/log/record-checks.ts'
import { RequestChecks } from '../../src/log/request-checks.ts'
import { TURN_EXTENTS_MAX } from '../../src/maintenance/rewrite.ts'
import { Counts } from '../../src/metrics/counts.ts'
import { TopicConfigs } from '../../src/topics/configs.ts'
import { batchBytes, newBatch } from '../batches.ts'
import { Scene } from '../upkeep/scene.ts'
import { openStorage, TOPIC_ID, withCalls } from './storage.ts'

test('partitions whose offsets come together are loaded in several turns', async t => {
  await using storage = await openStorage()
  const { store } = storage
  const answer = nextTurn().then(() => ({ startOffset: 0, nextOffset: 0 }))
  const logs = storage.newLogs(
    {},
    { partition: (...place) => withCalls(store.partition(...place), { getOffsets: () => answer }) },
  )
  let now = clock.monotonicMs()
  t.mock.method(clock, 'monotonicMs', () => now)
  const count = 4 * SLICE_ITEMS
  let loaded = 0
  const loads = Array.from({ length: count }, async (_, partition) => {
    await logs.open(TOPIC_ID, partition)
    loaded++
    // A slice takes more than a whole turn.
    now += (2 * TURN_MS) / SLICE_ITEMS
  })
  const all = Promise.all(loads)
  let most = 0
  while (loaded < count) {
    const before = loaded
    await Promise.race([nextTurn(), all])
    most = Math.max(most, loaded - before)
  }
  t.mock.restoreAll()
  assert.ok(most <= 2 * SLICE_ITEMS, `a turn has loaded ${most} partitions`)
})

test('the main thread begins no check of more batches than a step can take', t => {
  const check = t.mock.method(RecordChecks.prototype, 'check')
  const configs = new TopicConfigs(new Map())
  const candidates = Array.from({ length: 10 }, () => [batchBytes(), configs] as const)
  const checks = new RequestChecks(2 ** 20, new Counts())
  assert.equal(checks.checkHere(candidates, 9 * BATCH_EFFORT), false)
  assert.equal(check.mock.callCount(), 0)
  assert.equal(checks.checkHere(candidates, 20 * BATCH_EFFORT), true)
})

test('a commit of offsets encodes its group id once for each topic', t => {
  const offset = { topicId: TOPIC_ID, offset: 1, leaderEpoch: -1, metadata: '' }
  const offsets = Array.from({ length: 100 }, (_, partition) => ({ ...offset, partition }))
  const from = t.mock.method(Buffer, 'from')
  atOnce(OffsetWrite.of('readers', offsets))
  const encodings = from.mock.calls.filter(call => (call.arguments[0] as unknown) === 'readers')
  assert.equal(encodings.length, 1)
})

test('a rewrite of many partitions reads their epochs in slices, and loses none', async () => {
  await using scene = await Scene.open()
  const { store, broker } = scene
  const count = TURN_EXTENTS_MAX + 1
  const topic = await scene.topic(count)
  const uploads = Array.from({ length: count }, (_, i): Parameters<Scene['upload']>[number] => {
    return [topic, i, newBatch()]
  })
  await scene.upload(...uploads)
  await scene.upload([topic, count - 1, newBatch()])
  const asked: number[] = []
  const counting = withCalls(store, {
    getLevelingInfo(specs, options) {
      asked.push(specs.length)
      return store.getLevelingInfo(specs, options)
    },
  })
  await scene.apply('gather', { ...broker, store: counting })
  assert.deepEqual(asked, [TURN_EXTENTS_MAX, 1])
  const [first, last] = [await scene.extents(topic, 0), await scene.extents(topic, count - 1)]
  assert.deepEqual(
    last.map(({ objectId }) => objectId),
    [first[0].objectId],
  )
})
