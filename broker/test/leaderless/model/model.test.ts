/**
 * Goal: pipelining producers that move between leaderless brokers have each record in the log once
 * and in order, and get no error that would stop a real client.
 * Method: models of Java and librdkafka on three nodes. A seed draws moves, lost connections, failed
 * uploads, commits in doubt, gaps, expiry, failovers and the option sharedObjects. It does not
 * decide the timing.
 * @slow
 * @release
 */
import { test } from 'node:test'
import { clock } from '../../../../src/shared/clock.ts'
import { TestCluster } from '../../../../test/store/cluster/test-cluster.ts'
import { Dice } from '../../../../test/support/dice.ts'
import { runSeeds, seedCount } from '../../../../test/support/seeds.ts'
import { HOUR_MS, shiftWorkerClocks } from '../../../../test/support/worker-clocks.ts'
import { ERROR } from '../../../src/protocol/errors.ts'
import { type History, withHistory } from '../rig/history.ts'
import { Brokers } from './brokers.ts'
import { Run } from './run.ts'

const PHASES = 3
const workerClock = shiftWorkerClocks()
clock.wallMs = workerClock.now

async function runSeed(clusters: TestCluster[], seed: number, history: History) {
  const dice = new Dice(seed)
  const cluster = dice.pick(clusters)
  await using brokers = new Brokers(cluster, dice.fork(), history.note)
  const run = new Run(brokers, dice, history.note)
  const failoverPhase = dice.below(PHASES)
  for (let phase = 0; phase < PHASES; phase++) {
    // Only idle producers expire: no broker can recognize the retry of a forgotten batch.
    const expires = phase > 0 && dice.chance(50)
    if (expires) workerClock.advance(1)
    history.note({ type: 'phase', seed, expires })
    await run.phase(phase === failoverPhase)
  }
  await run.check(cluster.node(1))
  return {
    sharedUploads: history.count({ isShared: true }),
    failedUploads: history.count({ name: 'failed upload' }),
    commitsInDoubt: history.count({ name: 'in doubt and committed' }),
    duplicates: history.count({ status: 'duplicate' }),
    lateRetries: countLateRetries(history),
    finalGaps: history.count({ errorCode: ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER }),
    expiries: history.count({ expires: true }),
    resumed: history.count({ type: 'setProducer' }),
    merges: history.count({ type: 'merge' }),
    failovers: history.count({ type: 'failover' }),
  }
}

/** The batches that the store has refused although it had appended them. */
function countLateRetries({ events }: History): number {
  const appended = new Set<string>()
  let count = 0
  for (const { status, id, epoch, sequence } of events) {
    const key = `${id} ${epoch} ${sequence}`
    if (status === 'appended') appended.add(key)
    else if (status === 'out-of-order' && appended.has(key)) count++
  }
  return count
}

test('each record is in the log once and in order, and no producer stops', async t => {
  await using plain = await TestCluster.start(3, { producerTtlMs: HOUR_MS, sharedObjects: false })
  await using sharing = await TestCluster.start(3, { producerTtlMs: HOUR_MS })
  await runSeeds({
    count: seedCount('WAYMARK_LEADERLESS_SEEDS', 15),
    least: {
      ...{ failedUploads: 2, commitsInDoubt: 2, duplicates: 5, lateRetries: 2, merges: 1 },
      ...{ finalGaps: 0.3, expiries: 0.3, resumed: 2, failovers: 0.2, sharedUploads: 1 },
    },
    async run(seed) {
      t.diagnostic(`seed ${seed}`)
      const counts = await withHistory(history => runSeed([plain, sharing], seed, history))
      t.diagnostic(JSON.stringify(counts))
      return counts
    },
  })
})
