/**
 * Goal: a watch ends with UNAVAILABLE when its node has long heard no leader. A failover, a resting
 * shard or a paused process ends none.
 * Method: whole nodes in virtual time.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { begun, FAULT_SETTINGS } from './fault-play.ts'
import type { NodeSettings } from './settings.ts'
import type { SimNode } from './sim-node.ts'
import { type Stage, simulateNodes } from './simulation.ts'
import { begin, partitionIn } from './slow-calls.ts'
import { NO_CUT } from './tcp.ts'

const SETTINGS: Partial<NodeSettings> = {
  ...FAULT_SETTINGS,
  ...{ shards: 1, keys: 1, transport: 'tcp', electionTimeoutMs: 1000, heartbeatIntervalMs: 100 },
}

function watch(stage: Stage, node: SimNode): ReturnType<typeof begin> {
  return begin(stage, node, store => store.records('k').watch(partitionIn(store, 0)).next())
}

for (const [role, id] of Object.entries({ leader: 1, follower: 2 })) {
  test(`watches end on an isolated ${role}, also a late one, and on no other node`, async () => {
    await simulateNodes(1, SETTINGS, async stage => {
      const isolated = stage.nodes[id - 1]
      await begun(stage)
      const watches = stage.nodes.map(node => watch(stage, node))
      const ended = (): number[] => [1, 2, 3].filter(one => watches[one - 1].error !== undefined)
      await stage.pass(15_000)
      stage.tcp.cut = (from, to) => from === id || to === id
      await stage.pass(9000)
      assert.deepEqual(ended(), [])
      await stage.pass(4000)
      assert.deepEqual(ended(), [id])
      const late = watch(stage, isolated)
      await stage.pass(1100)
      for (const { error } of [watches[id - 1], late]) {
        assert.equal((error as { code?: string }).code, 'UNAVAILABLE')
        assert.match(String(error), /has not heard a leader .* start a new watch$/)
      }
      stage.tcp.cut = NO_CUT
      await stage.expectCalm()
      const renewed = watch(stage, isolated)
      await stage.pass(15_000)
      assert.deepEqual([ended(), renewed.error], [[id], undefined])
    })
  })
}

test('a watch outlasts a long pause of its own process', async () => {
  await simulateNodes(1, SETTINGS, async stage => {
    await begun(stage)
    const watched = watch(stage, stage.nodes[0])
    await stage.pass(100)
    stage.nodes[0].host.pause()
    await stage.pass(30_000)
    stage.nodes[0].host.goOn()
    await stage.pass(15_000)
    assert.equal(watched.error, undefined)
  })
})
