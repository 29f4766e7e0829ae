/** The shortcuts of long reads: runs of extents in packs, and runs of records in blocks. */
import type { Mutant } from '../mutant.ts'

const RUNS = 'src/shared/view/pack-runs.ts'
const HISTORIES: Mutant['test'] = ['test/shared/view/fetch-plans.test.ts', 'in any history']
const MISSES = 'test/store/cold/fetch-misses.test.ts'

export const RUN_MUTANTS: readonly Mutant[] = [
  {
    rule: 'a run has no row above its snapshot',
    file: RUNS,
    find: ' || table.description.greatestSequence > sequence',
    replacement: '',
    test: ['test/shared/view/fetch-plans.test.ts', 'a run ends'],
  },
  {
    rule: 'a run has no offset for which a newer table has to be asked',
    file: RUNS,
    find: 'stopFor(trail, FIRST_STOP, lastOffset) !== stop',
    replacement: 'false',
    test: HISTORIES,
  },
  {
    rule: 'a run has no extent that a newer table has deleted',
    file: RUNS,
    find: 'lastDeletePassed(trail, stop, lastOffset) >= baseOffset',
    replacement: 'false',
    test: HISTORIES,
  },
  {
    rule: 'a run has no extent that a memtable hides',
    file: RUNS,
    find: ' || deletedAt >= baseOffset',
    replacement: '',
    test: HISTORIES,
  },
  {
    rule: 'the loader verifies the pack of a run',
    file: 'src/workers/loader-worker.ts',
    find: ' && isLonePack(storedBytes, baseOffset)',
    replacement: '',
    test: [MISSES, 'a flipped bit'],
  },
  {
    rule: "a consumer's block is cached only once for each pack",
    file: 'src/shared/view/extent-trail.ts',
    find: ' || trail[ADMITTED] === packBase',
    replacement: '',
    test: [MISSES, 'ten times more consumers'],
  },
  {
    rule: 'the memory of a visit is lent to no other',
    file: 'src/main/api/record-visit.ts',
    find: '  idle = undefined\n',
    replacement: '',
    test: ['test/store/record-visits.test.ts', 'visits that overlap'],
  },
]
