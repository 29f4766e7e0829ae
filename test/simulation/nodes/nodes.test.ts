/**
 * Goal: what nodes have acknowledged is there and in order, and all replicas are the same, whatever
 * happens to their disks, processes, workers, network and bucket; and in calm everything goes on.
 * Method: whole nodes of production code in virtual time, each cluster from a seed. A failure names
 * its seed; npm run dev -- sim --nodes --from SEED --count 1 shows all of it.
 * @slow
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { runSeeds, seedCount } from '../../support/seeds.ts'
import { SimulationFailure, withTranscript } from '../core/failure.ts'
import { begun } from './fault-play.ts'
import type { NodeSettings } from './settings.ts'
import { type NodeOutcome, simulateNodes, transcriptOf } from './simulation.ts'

const SEEDS = seedCount('WAYMARK_NODE_SIM_SEEDS', 20)
const FAILED_BEFORE = [
  1, 3, 7, 11, 16, 19, 23, 26, 27, 33, 36, 51, 53, 62, 95, 279, 374, 383, 693, 765, 870,
  559_473_789,
]
/** What a seed comes to, at least, on average. */
const LEAST = {
  ...{ leaderships: 3, manifests: 10, cuts: 10, writes: 50, reads: 50 },
  ...{ appended: 10, dropped: 2, conflicts: 1, counted: 5, scripted: 10 },
  ...{ bursts: 5, repeats: 5, collected: 5, changes: 0.3, tails: 1, beats: 50, shipments: 1 },
  directReads: 10,
}

function run(seed: number, changed: Partial<NodeSettings> = {}): Promise<NodeOutcome> {
  return withTranscript(simulateNodes(seed, changed))
}

test(`${SEEDS} clusters of nodes keep what they acknowledge, and go on in calm`, () =>
  runSeeds({ count: SEEDS, failedBefore: FAILED_BEFORE, least: LEAST, run }))

test('reads are linearizable among five voters, where a follower and the leader are no quorum', () =>
  runSeeds({
    count: Math.ceil(SEEDS / 5),
    least: { leaderships: 1, reads: 50 },
    run: seed => run(seed, { nodes: 5, replicationFactor: 5, shards: 1, readsPercent: 70 }),
  }))

test('a leader that lives is kept with heartbeats as rare as they may be', async () => {
  const settings = {
    nodes: 3,
    replicationFactor: 3,
    electionTimeoutMs: 300,
    heartbeatIntervalMs: 100,
  }
  // Two ticks of both followers are between the same two heartbeats here, which is rare.
  for (const seed of [2, 7, 9]) {
    await simulateNodes(seed, { ...settings, shards: 1 }, async stage => {
      await begun(stage)
      const terms = stage.calm.terms()
      await stage.pass(200_000)
      assert.deepEqual(stage.calm.terms(), terms)
    })
  }
})

test('a seed decides everything', async () => {
  const [first, second] = [await transcriptOf(2), await transcriptOf(2)]
  assert.ok(first.length > 1000)
  assert.deepEqual(first, second)
  assert.notDeepEqual(await transcriptOf(3), first)
})

test('disks that lie about syncs are found out, again and again', async () => {
  const failureOf = async (seed: number): Promise<SimulationFailure | undefined> => {
    try {
      await simulateNodes(seed, { disksLie: true, nodes: 1, replicationFactor: 1 })
      return undefined
    } catch (error) {
      assert.ok(error instanceof SimulationFailure)
      return error
    }
  }
  const failure = await failureOf(1)
  assert.ok(failure !== undefined, 'it is seen to break')
  assert.match(failure.message, /^seed 1: /)
  assert.doesNotMatch(failure.message, /not deterministic/)
  assert.ok(failure.transcript.length > 100)
  assert.equal((await failureOf(1))?.message, failure.message)
})
