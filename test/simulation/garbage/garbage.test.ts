/**
 * Goal: collection never touches what a reader, checkpoint, restored cluster, job in flight or
 * deposed leader's successor uses, at any delay, and leaves nothing else in the end. A retired
 * cluster can come back whole until its retirement is final.
 * Method: the simulation beside it, over many seeds; WAYMARK_GARBAGE_SEEDS runs more of them.
 * @slow
 */
import { test } from 'node:test'
import { runSeeds, seedCount } from '../../support/seeds.ts'
import { simulateGarbage } from './simulation.ts'

test('histories in which everything happens at once', async () => {
  await runSeeds({
    count: seedCount('WAYMARK_GARBAGE_SEEDS', 60),
    failedBefore: [202581201],
    least: {
      restores: 1,
      failovers: 1,
      deleted: 5,
      readers: 1,
      checkpoints: 1,
      retirements: 1,
      cancelledByNodes: 0.25,
      cancelledByOperators: 0.25,
      restarts: 1,
      rejectedOpens: 0.5,
      rehearsed: 0.05,
      retiredAgain: 0.25,
    },
    run: simulateGarbage,
  })
})
