/**
 * Goal: no cluster deletes an object that a log, a reader or a checkpoint of any relative needs, and
 * in the end no object is left, but for the accepted leak. An operator's slips (slips.ts) lose no
 * acknowledged write without a warning.
 * Method: whole nodes in virtual time (story.ts). WAYMARK_SHARING_SEEDS runs more seeds.
 * @slow
 */
import { test } from 'node:test'
import { runSeeds, seedCount } from '../../support/seeds.ts'
import { withTranscript } from '../core/failure.ts'
import { simulateSharing } from './simulation.ts'

test('shared objects stay while needed, through crashes, restores, splits and retirements', () =>
  runSeeds({
    count: seedCount('WAYMARK_SHARING_SEEDS', 50),
    failedBefore: [14, 417194944],
    least: {
      ...{
        shared: 4,
        deletedEarly: 1,
        checkpoints: 0,
        unevenCopies: 0,
        splits: 0,
        retirements: 0.5,
      },
      ...{ crashesBeforeQuestions: 0, crashesAfterQuestions: 0, silences: 0 },
    },
    run: seed => withTranscript(simulateSharing(seed)),
  }))

test('old dumps, restarted sources and killed loads lose nothing without a warning', () =>
  runSeeds({
    count: seedCount('WAYMARK_SHARING_SEEDS', 20),
    failedBefore: [14],
    least: { oldDumps: 0.5, hiddenRelatives: 0, refusedRetirements: 0, refusedStarts: 0 },
    run: seed => withTranscript(simulateSharing(seed, true)),
  }))
