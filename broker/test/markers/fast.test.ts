/**
 * Goal: in a log-acknowledged topic a transaction's batches and markers are answered only when the
 * bucket has them, and readers know its outcome before that.
 * Method: a bucket that refuses records for a while.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RECORD_PUTS } from '../../../test/support/test-bucket.ts'
import { endOf, PATIENT, TIMEOUT } from '../cluster/calls.ts'
import { FastScene } from '../fast/scene.ts'
import { until, withClient } from '../support/wire-client.ts'
import { placeAt, readCommitted, Writer } from './writer.ts'

test('a transaction waits for the bucket, and its abort holds at once', TIMEOUT, async () => {
  await using scene = await FastScene.start()
  const { broker, bucket } = scene
  const [first, second] = [await Writer.open(placeAt(broker)), await Writer.open(placeAt(broker))]
  const untilEnd = (end: number): Promise<void> =>
    until('the log has a batch', async () => (await endOf(broker.address, 'topic')).offset === end)
  await first.send('aborted')
  bucket.fail(RECORD_PUTS)
  let isAway = true
  const aborting = first.end(false)
  await untilEnd(2)
  await scene.send('plain')
  const sending = second.send('open').then(() => isAway)
  await untilEnd(4)
  const read = await withClient(broker.address, one => readCommitted(one, 'topic', 0, 10_000))
  assert.deepEqual([read.entries.map(({ value }) => value), read.next], [['plain'], 3])
  isAway = false
  bucket.heal()
  assert.equal(await sending, false)
  await aborting
  await second.end(true)
  await scene.restart()
  assert.deepEqual(await scene.contents(), ['2=plain', '3=open'])
})

test('a commit that consumers have seen outlasts the loss of its marker', TIMEOUT, async () => {
  await using scene = await FastScene.start()
  const { broker, bucket } = scene
  const writer = await Writer.open(placeAt(broker))
  await writer.send('seen')
  bucket.fail(RECORD_PUTS)
  const committing = writer.end(true)
  await broker.records('topic', { ...PATIENT, count: 1 })
  await scene.restore()
  bucket.heal()
  await committing
  assert.deepEqual(await scene.contents(), ['0=seen'])
})
