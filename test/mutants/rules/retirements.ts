/** What keeps a retirement from deleting clients' writes unnoticed. */
import type { Mutant } from '../mutant.ts'

const LATER = 'test/main/bootstrap/later-writes.test.ts'

export const RETIREMENT_MUTANTS: readonly Mutant[] = [
  {
    rule: 'the command refuses to retire the source of a whole copy that lacks its writes',
    file: 'src/main/bootstrap/origin-checks.ts',
    find: 'isCommand && shard.hasClientWrites',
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
]
