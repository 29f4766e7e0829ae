/**
 * Goal: a cluster makes progress under a slow condition that never ends (slow-play.ts).
 * Method: whole nodes with their transport in virtual time. A failure names its seed, and
 * `npm run dev -- sim --slow --from SEED --count 1` shows all of it.
 * @slow
 */
import test from 'node:test'
import { runSeeds, seedCount } from '../../support/seeds.ts'
import { simulateSlowNodes } from './slow-play.ts'

/** Six consecutive seeds have every kind of condition. */
const SEEDS = seedCount('WAYMARK_SLOW_SIM_SEEDS', 30)
/**
 * They fail if a probe repeats its entries (1), if heartbeats wait behind a burst (1 and 7), if a
 * read's overdue question is forgotten (24), and if a former leader is given up too soon (1110).
 * In the next two, a burst waits for the bucket before its packets are lost, and in the second a
 * closed socket loses a packet during that wait. In the last one, a member joins.
 */
const FAILED_BEFORE = [1, 7, 24, 1110, 187294486, 31614478, 276838198]

test(`${SEEDS} slow clusters finish their calls, catch up and keep their leaders`, () =>
  runSeeds({
    count: SEEDS,
    failedBefore: FAILED_BEFORE,
    least: { writes: 5, reads: 10, changes: 0.5 },
    run: seed => simulateSlowNodes(seed),
  }))
