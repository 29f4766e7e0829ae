/**
 * Goal: after the loss of all disks, each commit that has begun to show is whole, with its offsets.
 * All other transactions are aborted, and their producers are refused.
 * @slow
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { groupRowsOf } from '../../src/groups/rows.ts'
import { ERROR } from '../../src/protocol/errors.ts'
import { shardsOf } from '../../src/topics/home.ts'
import { DUE_KEY, dueRow, scanRows } from '../../src/transactions/rows.ts'
import { call, TIMEOUT } from '../cluster/calls.ts'
import { Scene } from '../restore/scene.ts'
import { RECORD_OBJECTS } from '../support/kit.ts'
import { valuesOf } from '../testing/support.ts'
import { endsOf, NEW, offsetOf, WireProducer } from './calls.ts'

test('a restore finishes commits, and aborts what is open', TIMEOUT, async t => {
  const scene = await Scene.of(t)
  const source = await scene.start({ topics: { topic: { partitions: 2 } } })
  const ids = ['done', 'open', 'decided']
  const producers = await Promise.all(ids.map(id => WireProducer.start(source.address, id, NEW)))
  const [done, open, decided] = producers
  for (const producer of producers) {
    t.after(() => producer[Symbol.dispose]())
    const id = producer.transactionalId
    for (const partition of [0, 1]) await producer.write('topic', id, partition)
    await producer.consume(id, 'topic', 7)
    if (producer === done) assert.equal(await done.end(true), ERROR.NONE)
    if (producer === open) await source.store.shipTail()
  }
  // The bucket gets the decision, but neither markers nor offsets.
  const uploading = scene.holdFromNextUpload()
  // The source ends with the test, maybe before it answers.
  decided.end(true, decided.identity).catch(() => {})
  await uploading

  const [restored] = await scene.restore(source)
  const { address, store } = restored
  assert.deepEqual(await valuesOf(restored, 'topic'), ['done', 'decided', 'done', 'decided'])
  for (const partition of [0, 1])
    assert.deepEqual(await endsOf(address, 'topic', partition), [6, 6])
  const left: unknown[] = []
  for (const shard of shardsOf(store)) {
    for await (const due of scanRows(store, shard, DUE_KEY, dueRow)) left.push(due)
  }
  for await (const hold of groupRowsOf(store, 'open').scan({ gte: 'hold/', lt: 'hold0' })) {
    left.push(hold)
  }
  assert.deepEqual(left, [])
  const offsets = await Promise.all(ids.map(id => offsetOf(address, id, 'topic')))
  assert.deepEqual(offsets, [7, -1, 7])
  const { groups } = await call(address, 'ListGroups', 4, {})
  assert.ok(groups.some(({ groupId }) => groupId === 'decided'))
  for (const producer of producers) {
    producer.address = address
    // The markers of the restore have raised the epochs of the other two.
    const code =
      producer === done ? ERROR.INVALID_PRODUCER_ID_MAPPING : ERROR.INVALID_PRODUCER_EPOCH
    assert.equal(await producer.send('topic', 'late'), code)
    assert.equal(await producer.end(true), ERROR.INVALID_PRODUCER_ID_MAPPING)
    assert.equal(await producer.init(true), ERROR.PRODUCER_FENCED)
  }
  assert.equal(await open.init(), ERROR.NONE)
  await open.write('topic', 'anew', 1)
  assert.equal(await open.end(true), ERROR.NONE)
  assert.equal((await valuesOf(restored, 'topic')).at(-1), 'anew')
})

test(
  'a commit of one partition is answered with its marker, and ships nothing',
  TIMEOUT,
  async t => {
    const scene = await Scene.of(t)
    const source = await scene.start({ topics: { topic: {} } })
    using producer = await WireProducer.start(source.address, undefined, NEW)
    await producer.write('topic', 'kept')
    scene.bucket.hold({
      method: 'put',
      key: key => !key.startsWith(RECORD_OBJECTS),
      ignoresAbort: true,
    })
    assert.equal(await producer.end(true), ERROR.NONE)
    await producer.write('topic', 'undecided')
    scene.bucket.heal()
    scene.bucket.hold({ ...RECORD_PUTS, ignoresAbort: true })
    assert.equal(await producer.end(true), ERROR.COORDINATOR_NOT_AVAILABLE)
    const [restored] = await scene.restore(source)
    assert.deepEqual(await valuesOf(restored, 'topic'), ['kept'])
    assert.deepEqual(await endsOf(restored.address, 'topic'), [4, 4])
  },
)
