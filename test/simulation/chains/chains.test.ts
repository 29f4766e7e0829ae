/**
 * Goal: after the last of a chain of faults, every acknowledged write is there, each node starts
 * without repair, writes go on, and the bucket catches up within the RPO.
 * Method: whole nodes in virtual time on simulated volumes (simulation.ts). Most tests fix a part of
 * the scenario, so that one kind of chain comes with every seed. The seeds in `failedBefore` have
 * found a fault, or catch a mutant. Seeds of the last two tests: WAYMARK_CHAIN_SEEDS.
 * @slow
 */
import test from 'node:test'
import { runSeeds, seedCount } from '../../support/seeds.ts'
import { withTranscript } from '../core/failure.ts'
import { type ChainOutcome, type Scenario, simulateChains } from './simulation.ts'

const PLAIN: Scenario = {
  nodes: 1,
  interruptsCreation: false,
  smallDisks: 'none',
  episodes: [],
  segmentBytes: 65_536,
}
/** Nothing but the log takes space, and no full memtable starts a flush. */
const ONLY_LOG: Scenario = { cacheBytesMax: 0, memtableBytesMax: 1_048_576 }
const MANY_TABLES: Scenario = { cacheBytesMax: 2 ** 32, memtableBytesMax: 65_536 }

interface Runs {
  readonly count?: number
  readonly failedBefore?: readonly number[]
  readonly least?: Partial<ChainOutcome>
}

function expectRecovery(scenario: Scenario, runs: Runs = {}): Promise<void> {
  const { count = 1, failedBefore = [], least = {} } = runs
  return runSeeds<string>({
    ...{ count, failedBefore, least },
    run: seed => withTranscript(simulateChains(seed, scenario)),
  })
}

test('a node that restarts after a failed sync keeps its log through a reboot', () =>
  expectRecovery({ ...PLAIN, episodes: ['failedSync'] }, { failedBefore: [2, 3] }))

test('a creation that is interrupted again and again leaves one cluster', () =>
  expectRecovery(
    { ...PLAIN, interruptsCreation: true, isSolo: true, hasClusterId: false },
    { failedBefore: [1], least: { inStarts: 0 } },
  ))

test('followers whose logs fill their disks free them', () =>
  expectRecovery(
    { ...PLAIN, ...ONLY_LOG, nodes: 3, shards: 1, smallDisks: 'all but node 1', burst: 12 },
    { failedBefore: [1] },
  ))

test('a node whose cache fills its disk drops tables', () =>
  expectRecovery(
    { ...PLAIN, ...MANY_TABLES, shards: 1, smallDisks: 'all', episodes: ['fullDisks'] },
    { failedBefore: [1, 4, 6] },
  ))

test('a node whose log fills its disk frees it, although idle shards have old entries', () =>
  expectRecovery(
    { ...PLAIN, ...ONLY_LOG, shards: 3, busyShards: 1, smallDisks: 'all' },
    { failedBefore: [1] },
  ))

test('a node starts on a disk that it has filled', () =>
  expectRecovery(
    { ...PLAIN, smallDisks: 'all', episodes: ['fullDisks'] },
    { failedBefore: [1, 7] },
  ))

test('a node of three shards recovers from a full disk and then a failed sync', () =>
  expectRecovery(
    { nodes: 1, shards: 3, smallDisks: 'all', episodes: ['fullDisks', 'failedSync'] },
    { failedBefore: [900_066] },
  ))

test('a log that has used up its reserve borrows the space for its truncations', () =>
  expectRecovery({}, { count: 0, failedBefore: [1_070_105_507] }))

test('short runs that close leave their writes in the bucket', () =>
  expectRecovery({ ...PLAIN, episodes: ['closedRuns'] }, { failedBefore: [1] }))

test('short runs that are killed ship the writes of earlier ones', () =>
  expectRecovery({ ...PLAIN, episodes: ['killedRuns'] }, { failedBefore: [2] }))

test('clusters of one, three and five voters recover from any chain of faults', () =>
  expectRecovery(
    {},
    {
      count: seedCount('WAYMARK_CHAIN_SEEDS', 15),
      failedBefore: [46_013_856, 316_598_931, 88_432_252],
      least: { faults: 2, inStarts: 1 },
    },
  ))

test('producers that retry through other nodes have each batch once after any chain of faults', () =>
  expectRecovery(
    { hasProducers: true },
    { count: seedCount('WAYMARK_CHAIN_SEEDS', 10), least: { appended: 20, duplicates: 5 } },
  ))
