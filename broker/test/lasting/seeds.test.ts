/**
 * Goal: producers, replays, a consumer with pauses, maintenance and a close() that share a full or
 * throttled link each make progress in time, and memory stays within its limits.
 * Method: the rig in virtual time (README.md), with the cases and bounds of seeded.ts. Odd seeds
 * have the log, and even ones Waymark's broker.
 * @slow
 * @release
 */
import test from 'node:test'
import { runSeeds, seedCount } from '../../../test/support/seeds.ts'
import { drawCase } from './seeded.ts'
import { expectBounds } from './verdict.ts'

/** Only a release has the time for these seeds, which have found faults too. */
const RARE_FAULTS = [
  5012, 5033, 5034, 5048, 5060, 5064, 5070, 5089, 6014, 7064, 9026, 9052, 9526, 20024, 20068, 20156,
  30084, 20019, 40008, 40030, 40046, 40172, 40368, 70040, 90086, 57,
]

test('all who share a full link make progress', () =>
  runSeeds({
    count: seedCount('LASTING_SEEDS', 15),
    failedBefore: [590536581, 918010731, ...(process.env.WAYMARK_ALL_SEEDS ? RARE_FAULTS : [])],
    least: { refusing: 0.2, throttled: 0.1, closed: 0.2 },
    async run(seed) {
      const figures = await expectBounds(drawCase(seed), String(seed))
      return {
        refusing: Number(Boolean(figures.refused)),
        throttled: Number(Boolean(figures.slowDownsPerS)),
        closed: Number(figures.closeMs !== undefined),
      }
    },
  }))
