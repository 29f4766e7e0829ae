/**
 * Goal: the kit does what other tests rely on. Method: one broker and one cluster.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { ERROR } from '../../src/protocol/errors.ts'
import { RECORD_OBJECTS, startBroker, startCluster } from './kit.ts'

const UPLOADS = { method: 'put', key: RECORD_OBJECTS } as const

test('a broker answers a Produce after its upload, and keeps it over a restart', async () => {
  await using kit = await startBroker()
  await kit.createTopic('orders')
  const upload = kit.bucket.hold(UPLOADS)
  const producing = kit.produce('orders', { values: ['tea', 'milk'] })
  await upload.reached()
  assert.equal((await kit.fetch('orders')).highWatermark, 0)
  upload.end()
  assert.deepEqual(await producing, { errorCode: ERROR.NONE, baseOffset: 0 })
  assert.equal(kit.bucket.count(UPLOADS), 1)
  await kit.restart()
  assert.equal((await kit.fetch('orders')).highWatermark, 2)
  kit.bucket.fail(UPLOADS)
  assert.notEqual((await kit.produce('orders')).errorCode, ERROR.NONE)
})

test("a cluster's requests find their leaders after a kill", async () => {
  await using kit = await startCluster()
  await kit.createTopic('orders', 2)
  assert.equal((await kit.produce('orders', {}, 1)).baseOffset, 0)
  await kit.cluster.kill(await kit.cluster.leaderOf('orders', 1))
  assert.equal((await kit.produce('orders', {}, 1)).baseOffset, 1)
  assert.equal((await kit.fetch('orders', 0, 1)).highWatermark, 2)
})
