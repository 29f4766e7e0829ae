/**
 * Goal: a leader whose worker is busy is not reported as silent, and is told when nobody awaits a
 * read any more.
 * Method: a stateless node and a leader with a slow worker, in virtual time.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { ServedReads } from '../../../src/main/threads/served-reads.ts'
import { sleep } from '../../../src/shared/clock.ts'
import { begun, FAULT_SETTINGS } from './fault-play.ts'
import { simulateNodes } from './simulation.ts'
import { openStateless, partitionIn, succeed } from './slow-calls.ts'

const SETTINGS = {
  ...FAULT_SETTINGS,
  ...{ nodes: 1, replicationFactor: 1, shards: 1, keys: 1, transport: 'tcp' as const },
  ...{ electionTimeoutMs: 1000, heartbeatIntervalMs: 100 },
}

test('a fetch that is late at a busy leader says so, and ends its read there', async t => {
  const cancels = t.mock.method(ServedReads.prototype, 'cancel').mock
  await simulateNodes(1, SETTINGS, async stage => {
    const [leader] = stage.nodes
    await begun(stage)
    await succeed(stage, 'a fetch', [await openStateless(stage)], async store => {
      const requests = [{ topicPartition: partitionIn(store, 0), offset: 0 }]
      await store.readBarrier([requests[0].topicPartition])
      leader.hangWorkers(true)
      const [late] = await store.planFetch(requests, { awaitWrites: false, partial: true })
      assert.match(String(late), /its read has not ended$/)
      await sleep(10)
      assert.equal(cancels.callCount(), 1)
      leader.hangWorkers(false)
    })
  })
})
