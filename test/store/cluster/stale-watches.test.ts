/**
 * Goal: the watch of an attached thread ends too when its node has long heard no leader.
 * Method: a cluster in one process, of which one node remains.
 * @slow
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metastore } from '../../../src/index.ts'
import { PLACES } from './calls.ts'
import { TestCluster } from './test-cluster.ts'

test('an attached watch ends on a node that is left alone', { timeout: 120_000 }, async () => {
  await using cluster = await TestCluster.start(2, { shards: 1 })
  await using attached = await Metastore.attach(cluster.node(1).share())
  await attached.records('k').get(PLACES[0], 'a')
  const next = attached.records('k').watch(PLACES[0]).next()
  const ended = assert.rejects(next, { code: 'UNAVAILABLE', message: /has not heard a leader/ })
  await cluster.close(2)
  await ended
})
