/**
 * Goal: a change of members never takes the majority from a shard. If it would, it fails on
 * whichever node it is called, names the missing nodes, and leaves the shards working. A new
 * address is checked whichever node leads.
 * Method: whole nodes in virtual time.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { begun, FAULT_SETTINGS } from './fault-play.ts'
import type { NodeSettings } from './settings.ts'
import type { SimNode } from './sim-node.ts'
import { type Stage, simulateNodes } from './simulation.ts'
import { begin, partitionIn, succeed, until, type Work } from './slow-calls.ts'
import { NO_CUT } from './tcp.ts'

const SETTINGS: Partial<NodeSettings> = {
  ...FAULT_SETTINGS,
  ...{ keys: 1, transport: 'tcp', electionTimeoutMs: 1000, heartbeatIntervalMs: 100 },
}

const writeAll: Work = store =>
  Promise.all(
    [0, 1].map(shard => store.records('k').put(partitionIn(store, shard), 'a', Uint8Array.of(1))),
  )

async function failureOf(stage: Stage, node: SimNode, work: Work): Promise<string> {
  const outcome = begin(stage, node, work)
  await until(stage, () => (outcome.isDone || outcome.error ? '' : 'the change goes on'))
  return outcome.error?.message ?? assert.fail('the change was made')
}

function votersOf({ calm }: Stage): string[] {
  return [0, 1].map(shard => String(calm.leaderOf(shard)?.status.configuration.voters))
}

for (const caller of [1, 2]) {
  test(`beside a dead node, node ${caller} removes no healthy one, but the dead one`, async () => {
    await simulateNodes(1, SETTINGS, async stage => {
      const { nodes } = stage
      await begun(stage)
      nodes[2].retire('its disk is lost')
      await stage.pass(12_000)
      const why = await failureOf(stage, nodes[caller - 1], one =>
        one.changeMembers({ remove: [2] }),
      )
      assert.match(why, /too many members are down: node 3\. Start them, or remove them first/)
      assert.deepEqual(votersOf(stage), ['1,2,3', '1,2,3'])
      await succeed(stage, 'writes', nodes.slice(0, 2), writeAll)
      await succeed(stage, 'the removal', [nodes[0]], one => one.changeMembers({ remove: [3] }))
      assert.deepEqual(votersOf(stage), ['1,2', '1,2'])
    })
  })
}

test('nodes that have only just fallen silent are named, and the change stays undone', async () => {
  await simulateNodes(1, { ...SETTINGS, nodes: 5, replicationFactor: 5 }, async stage => {
    await begun(stage)
    stage.tcp.cut = (from, to) => from > 3 || to > 3
    const why = await failureOf(stage, stage.nodes[2], one => one.changeMembers({ remove: [2] }))
    assert.match(why, /too many members are down: node 4, 5\./)
    await succeed(stage, 'writes', stage.nodes.slice(0, 3), writeAll)
    stage.tcp.cut = NO_CUT
    await stage.pass(15_000)
    assert.deepEqual(votersOf(stage), ['1,2,3,4,5', '1,2,3,4,5'])
  })
})

test('a voter that is connected, but whose disk hangs, counts as missing', async () => {
  await simulateNodes(1, SETTINGS, async stage => {
    await begun(stage)
    stage.nodes[2].hangDisk(true)
    const why = await failureOf(stage, stage.nodes[0], one => one.changeMembers({ remove: [2] }))
    assert.match(why, /too many members are down: node 3\./)
    await succeed(stage, 'writes', stage.nodes.slice(0, 2), writeAll)
    stage.nodes[2].hangDisk(false)
  })
})

test('a change that has moved a shard does not say that nothing was done', async () => {
  await simulateNodes(1, { ...SETTINGS, replicationFactor: 1 }, async stage => {
    const { nodes } = stage
    await begun(stage)
    nodes[1].stop('process', 'the only voter of shard 1')
    const why = await failureOf(stage, nodes[2], one => one.changeMembers({ remove: [1] }))
    assert.equal(votersOf(stage)[0], '3')
    assert.match(why, /^no leader of shard 1 .* may be partly done/)
    assert.doesNotMatch(why, /nothing was done/)
    stage.queue.after(0, () => nodes[1].start())
  })
})

test('the leader of shard 0 checks its own new address too', async () => {
  await simulateNodes(1, SETTINGS, async stage => {
    const [one, two] = stage.nodes
    await begun(stage)
    const moveTo =
      (host: string): Work =>
      store =>
        store.changeMembers({ add: [{ nodeId: 1, host, port: 4101 }] })
    assert.match(await failureOf(stage, two, moveTo('node-9')), /^node 1 keeps its address/)
    assert.match(await failureOf(stage, two, moveTo('node-3')), /node 3 listens where/)
    await succeed(stage, 'the move', [two], moveTo('node-1'))
    await succeed(stage, 'a look', [one], async store => {
      assert.equal(store.members()[0].port, 4101)
      assert.equal((await store.status()).network?.incidents.node, 0)
    })
  })
})
