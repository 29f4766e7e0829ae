/** What keeps a retirement or a broken restore from losing clients' writes unnoticed. */
import type { Mutant } from '../mutant.ts'

const LATER = 'test/main/bootstrap/later-writes.test.ts'
const STARTS = 'test/main/bootstrap/interrupted-starts.test.ts'

export const RETIREMENT_MUTANTS: readonly Mutant[] = [
  {
    rule: 'the command refuses to retire the source of a whole copy that lacks its writes',
    file: 'src/main/bootstrap/origin-checks.ts',
    find: 'isStrict && shard.hasClientWrites',
    replacement: 'false',
    test: [LATER, 'the source of a'],
  },
  {
    rule: 'an append counts after a merge has replaced its extents',
    file: 'src/main/bootstrap/client-writes.ts',
    find: 'object?.state !== OBJECT_STATE.committed',
    replacement: 'object?.state !== OBJECT_STATE.committed || object.liveExtents === 0',
    test: [LATER, 'merged appends'],
  },
  {
    rule: 'an append counts although its object was collected before the load',
    file: 'src/main/bootstrap/client-writes.ts',
    find: '(isOfDump &&',
    replacement: '(false &&',
    test: [LATER, 'appends whose objects'],
  },
  {
    rule: 'a restore marks its id before dataDir names it',
    file: 'src/main/bootstrap/restore-cluster.ts',
    find: 'if (isFirst) await putLoadMark(io, wanted)',
    replacement: '',
    test: [STARTS, 'no node starts in the place'],
  },
  {
    rule: 'a repeated restore leaves its id unguarded at no step',
    file: 'src/main/bootstrap/unfinished-creation.ts',
    find: 'isWanted &&',
    replacement: 'false &&',
    test: [STARTS, 'no node starts in the place'],
  },
]
