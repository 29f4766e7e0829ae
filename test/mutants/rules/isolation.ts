/** A broker lets its clients go only when it is cut off, and calls no unknown write failed. */
import type { Mutant } from '../mutant.ts'

export const ISOLATION_MUTANTS: readonly Mutant[] = [
  {
    rule: 'an election is no isolation',
    file: 'broker/src/cluster/isolation.ts',
    find: 'if (++this.#leaderlessChecks <= LEADERLESS_CHECKS) return',
    replacement: '',
    test: ['broker/test/cluster/isolation.test.ts', 'a slow broker and elections'],
  },
  {
    rule: 'an isolated broker still responds to new requests',
    file: 'broker/src/network/listener.ts',
    find: ' && waitsSince <= time',
    replacement: '',
    test: ['broker/test/cluster/isolation.test.ts', 'idle clients and new requests stay'],
  },
  {
    rule: 'a stale leader of a foreign shard hides no isolation',
    file: 'broker/src/cluster/isolation.ts',
    find: 'own.length > 0',
    replacement: 'false',
    test: ['broker/test/cluster/isolation.test.ts', 'the last known leader of a foreign shard'],
  },
  {
    rule: 'an unknown deletion of records is not reported as failed',
    file: 'broker/src/requests/delete-records.ts',
    find: '.catch(refuseUnknown)',
    replacement: '',
    test: ['broker/test/cluster/timeouts.test.ts', 'a write with an unknown outcome'],
  },
]
