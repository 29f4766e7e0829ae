/**
 * Goal: in a new cluster without a fault, each shard's first leader stays. A member that should
 * lead and cannot holds nothing up for long.
 * Method: whole nodes in virtual time.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { begun, FAULT_SETTINGS } from './fault-play.ts'
import { type Stage, simulateNodes } from './simulation.ts'

const TIMEOUT_MS = 500
const SETTINGS = {
  ...FAULT_SETTINGS,
  ...{ shards: 3, keys: 1, electionTimeoutMs: TIMEOUT_MS, heartbeatIntervalMs: 50 },
}

function leadersOf({ calm }: Stage): (number | undefined)[] {
  return [0, 1, 2].map(shard => calm.leaderOf(shard)?.node.id)
}

test('the usual leaders win the first elections, and no shard moves afterwards', async () => {
  for (let seed = 1; seed <= 6; seed++) {
    await simulateNodes(seed, SETTINGS, async stage => {
      await begun(stage)
      await stage.pass(10 * TIMEOUT_MS)
      const first = [0, 1, 2].map(shard => `shard ${shard}: node ${shard + 1} in term 1`)
      assert.deepEqual(stage.calm.terms(), first)
    })
  }
})

test('a usual leader that is down is not waited for', async () => {
  await simulateNodes(1, SETTINGS, async stage => {
    await stage.pass(TIMEOUT_MS / 2)
    stage.nodes[0].stop('process', 'before any election')
    await stage.pass(2 * TIMEOUT_MS)
    assert.ok(!leadersOf(stage).includes(undefined), `${leadersOf(stage)}`)
    stage.nodes[0].start()
    await begun(stage)
  })
})

test('a usual leader whose disk hangs is waited for a few election timeouts', async () => {
  await simulateNodes(1, SETTINGS, async stage => {
    await stage.pass(TIMEOUT_MS / 2)
    stage.nodes[0].hangDisk(true)
    await stage.pass(5 * TIMEOUT_MS)
    assert.ok([2, 3].includes(leadersOf(stage)[0] ?? 0), `${leadersOf(stage)}`)
    stage.nodes[0].hangDisk(false)
    await begun(stage)
  })
})
